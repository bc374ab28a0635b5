"""The wheel has all of the packages but `bench`, and works as executors use it: as a file on Python's path."""

import os
import re
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path

import pytest

from admin.stack.wheel import SOURCE, build_wheel, packages

pytestmark = pytest.mark.system


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build_wheel(tmp_path_factory.mktemp("wheel"))


def test_wheel_contents(wheel: Path) -> None:
    there = {
        path.relative_to(SOURCE).as_posix()
        for package in packages()
        for path in (SOURCE / package).rglob("*")
        if path.is_file() and path.suffix != ".pyc" and package != "bench"
    }
    packed = {name for name in zipfile.ZipFile(wheel).namelist() if not name.startswith("sluicemq-")}
    assert {name for name in packed if not name.startswith("bench/")} == there
    assert "bench/__main__.py" not in packed


def test_the_notebooks_find_their_part_of_bench(wheel: Path, tmp_path: Path) -> None:
    """Without the editable installation's finder, which would supply what the wheel lacks."""
    notebooks = "".join(path.read_text("utf-8") for path in (SOURCE / "notebooks").glob("*.py"))
    imports = re.findall(r"^from bench\S* import .*", notebooks, re.MULTILINE)
    assert imports
    path = os.pathsep.join([str(wheel), sysconfig.get_path("purelib")])
    command = [sys.executable, "-S", "-c", "\n".join(imports)]
    subprocess.run(command, env={**os.environ, "PYTHONPATH": path}, cwd=tmp_path, check=True)


@pytest.mark.long
def test_a_new_wheel_replaces_the_old_one(wheel: Path, tmp_path: Path) -> None:
    (tmp_path / "sluicemq-0.0.1-py3-none-any.whl").touch()
    assert build_wheel(tmp_path).name == wheel.name
    assert [path.name for path in tmp_path.iterdir()] == [wheel.name]


@pytest.mark.parametrize(
    "program",
    [
        "import routing.worker_daemon as used",
        "import sinks.daemon as used",
        # Alembic needs its migration scripts as files.
        "import stores as used; used.open_store('sqlite:///store.db').close()",
        "import sluicemq.stores.redis as used",
    ],
)
def test_packages_import_from_the_wheel(wheel: Path, tmp_path: Path, program: str) -> None:
    shown = subprocess.run(
        [sys.executable, "-c", f"{program}; print(used.__file__)"],
        env={**os.environ, "PYTHONPATH": str(wheel)},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    assert shown.startswith(str(wheel))
