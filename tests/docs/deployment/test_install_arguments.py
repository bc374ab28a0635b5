"""What deploy/install.sh asks of pip. A fake interpreter creates an environment with only a pip, which prints that."""

import subprocess

import pytest

from admin.stack.wheel import SOURCE

SCRIPT = SOURCE / "deploy/install.sh"
FAKE_PYTHON = r"""#!/bin/sh
mkdir -p "$3/bin"
printf '#!/bin/sh\nprintf "%%s\\n" "$@"\n' > "$3/bin/pip"
chmod +x "$3/bin/pip"
"""


def pip_arguments(folder, **variables):
    python = folder / "python"
    python.write_text(FAKE_PYTHON)
    python.chmod(0o755)
    command = ["/bin/sh", SCRIPT, folder / "sluicemq", "some.whl", "postgresql"]
    environment = {"PATH": "/usr/bin:/bin", "PYTHON": str(python), **variables}
    return subprocess.check_output(command, env=environment, cwd=folder, text=True).splitlines()


def test_an_install_without_spark_needs_no_java(tmp_path):
    """As in the gateway image."""
    assert pip_arguments(tmp_path)[-1] == "some.whl[postgresql]"
    assert not (tmp_path / "sluicemq/jobs").exists()


@pytest.mark.parametrize(
    ("variables", "constraints"),
    [({}, str(SOURCE / "deploy/constraints.txt")), ({"CONSTRAINTS": "my pins.txt"}, "my pins.txt")],
    ids=["beside the script", "named"],
)
def test_the_constraints_are_used(tmp_path, variables, constraints):
    assert pip_arguments(tmp_path, **variables)[-3:-1] == ["--constraint", constraints]


def test_the_constraints_can_be_left_out(tmp_path):
    assert "--constraint" not in pip_arguments(tmp_path, CONSTRAINTS="")


def test_missing_arguments_print_usage(tmp_path):
    done = subprocess.run(["/bin/sh", SCRIPT, tmp_path], capture_output=True, text=True)
    assert done.returncode == 2
    assert "install.sh FOLDER WHEEL" in done.stderr
