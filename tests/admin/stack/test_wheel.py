"""The wheel has the five programs and the library, and works as executors use it: as a file on Python's path."""

import os
import subprocess
import sys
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
        if path.is_file() and path.suffix != ".pyc"
    }
    packed = {name for name in zipfile.ZipFile(wheel).namelist() if not name.startswith("sluicemq-")}
    assert packed == there
    tops = {name.partition("/")[0] for name in packed}
    assert tops == {"admin", "coordinator", "edge", "routing", "sinks", "sluicemq"}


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
        "import sluicemq.stores as used; used.open_store('sqlite:///store.db').close()",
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
