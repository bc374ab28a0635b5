"""What importing the package needs, what the examples import, and a user's module that hides one of ours."""

import ast
import subprocess
import sys

import pytest

from admin.stack.wheel import SOURCE, packages
from sluicemq.__main__ import PROGRAMS


def python(folder, *arguments):
    return subprocess.run([sys.executable, *arguments], cwd=folder, capture_output=True, text=True)


def test_the_package_needs_no_pyspark(tmp_path):
    program = "import sys; sys.modules['pyspark'] = None; import sluicemq; print(sluicemq.__version__); sluicemq.spark"
    done = python(tmp_path, "-c", program)
    assert done.stdout[0].isdigit()
    assert "needs PySpark: pip install 'sluicemq[spark]'" in done.stderr


@pytest.mark.integration
def test_a_shadowing_module_is_named_and_not_run(tmp_path):
    own = tmp_path / "admin.py"
    own.write_text("print('imported')")
    done = python(tmp_path, "-m", "sluicemq", "--version")
    assert (done.returncode, done.stdout) == (1, "")
    assert f"{own} shadows SluiceMQ's package" in done.stderr


@pytest.mark.integration
def test_the_library_needs_no_package_that_a_user_may_shadow(tmp_path):
    for name in PROGRAMS:
        (tmp_path / f"{name}.py").write_text("print('imported')")
    done = python(tmp_path, "-c", "from sluicemq.spark import read, replay, routes, write")
    assert (done.returncode, done.stdout) == (0, ""), done.stderr


@pytest.mark.integration
def test_the_command_runs_as_a_module(tmp_path):
    assert python(tmp_path, "-m", "sluicemq", "--version").stdout.startswith("SluiceMQ ")


def test_every_runtime_package_is_checked():
    assert set(PROGRAMS) == set(packages()) - {"sluicemq"}


def imported_modules(file):
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module


def test_notebooks_and_examples_import_only_the_public_library_and_the_routers_steps():
    files = [*SOURCE.glob("notebooks/*.py"), *SOURCE.glob("examples/*.py")]
    ours = {*packages(), "bench", "tests", "tools"}
    used = {name for file in files for name in imported_modules(file) if name.partition(".")[0] in ours}
    steps = {name for name in used if name.startswith("sluicemq.router_steps.")}
    assert used - steps == {"sluicemq.spark", "routing.pipeline"}
