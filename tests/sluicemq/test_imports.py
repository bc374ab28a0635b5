"""What importing the package needs, and what it says about a user's module that hides one of ours."""

import subprocess
import sys

import pytest

from admin.stack.wheel import packages
from sluicemq.shadowing import PACKAGES


def python(folder, *arguments):
    return subprocess.run([sys.executable, *arguments], cwd=folder, capture_output=True, text=True)


def test_the_package_needs_no_pyspark(tmp_path):
    program = "import sys; sys.modules['pyspark'] = None; import sluicemq; print(sluicemq.__version__); sluicemq.spark"
    done = python(tmp_path, "-c", program)
    assert done.stdout[0].isdigit()
    assert "needs PySpark: pip install 'sluicemq[spark]'" in done.stderr


@pytest.mark.integration
@pytest.mark.parametrize(
    ("file", "arguments"),
    [
        ("routing.py", ["-c", "from sluicemq.spark import routes"]),
        ("admin.py", ["-m", "sluicemq", "--version"]),
    ],
)
def test_a_shadowing_module_is_named_and_not_run(tmp_path, file, arguments):
    own = tmp_path / file
    own.parent.mkdir(exist_ok=True)
    own.write_text("print('imported')")
    done = python(tmp_path, *arguments)
    assert (done.returncode, done.stdout) == (1, "")
    assert f"{own} shadows SluiceMQ's package" in done.stderr


@pytest.mark.integration
def test_reading_and_writing_need_no_package_that_a_user_may_shadow(tmp_path):
    (tmp_path / "contracts.py").write_text("OWN = 'own'")
    done = python(
        tmp_path, "-c", "from sluicemq.spark import read, write; import contracts; print(contracts.OWN)"
    )
    assert done.stdout == "own\n", done.stderr


@pytest.mark.integration
def test_the_command_runs_as_a_module(tmp_path):
    assert python(tmp_path, "-m", "sluicemq", "--version").stdout.startswith("SluiceMQ ")


def test_every_runtime_package_is_checked():
    assert set(PACKAGES) == set(packages()) - {"sluicemq", "bench"}
