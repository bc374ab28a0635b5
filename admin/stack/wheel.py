"""Builds the SluiceMQ wheel that is sent to Spark executors (`--py-files`).

Executors have our dependencies installed, but not SluiceMQ itself.
"""

import configparser
import shutil
import subprocess
import sys
import tempfile
import zipfile
from importlib.metadata import distribution
from pathlib import Path

from admin.errors import AdminError

SOURCE = Path(__file__).parents[2]
"""The clone, or where the packages are installed."""
DESCRIPTION = ("setup.cfg", "pyproject.toml", "README.md", "spark-defaults.conf")
"""The files that the build needs besides the packages."""


def build_wheel(folder: Path) -> Path:
    """Build the wheel of this clone, without the network, and return its path.

    An installed package has no build files, so its modules are packed as they are, for `--py-files` only.

    Args:
        folder: The output folder; existing wheels in it are deleted.

    Raises:
        AdminError: The build failed.
    """
    folder.mkdir(parents=True, exist_ok=True)
    for old in folder.glob("*.whl"):
        old.unlink()
    if not all((SOURCE / name).is_file() for name in DESCRIPTION):
        return _pack_installed(folder)
    with tempfile.TemporaryDirectory() as temporary:
        # Build in a copy: setuptools leaves files beside the sources, and would include stale ones.
        source = Path(temporary) / "source"
        copy_sources(source)
        command = [sys.executable, "-P", "-m", "pip", "wheel", "--quiet", "--disable-pip-version-check"]
        command += [
            "--no-index",
            "--no-deps",
            "--no-build-isolation",
            "--wheel-dir",
            str(folder),
            str(source),
        ]
        done = subprocess.run(command, capture_output=True, text=True)
    built = sorted(folder.glob("*.whl"))
    if done.returncode != 0 or not built:
        output = " ".join((done.stdout + done.stderr).split())[-300:]
        raise AdminError(f"The wheel could not be built ({output}): pip install 'sluicemq[cluster]'.")
    return built[0]


def _pack_installed(folder: Path) -> Path:
    installed = distribution("sluicemq")
    wheel = folder / f"sluicemq-{installed.version}-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w", strict_timestamps=False) as packed:
        for file in installed.files or ():
            if ".." not in file.parts and file.suffix != ".pyc":
                packed.write(file.locate(), file)
    return wheel


def copy_sources(target: Path) -> None:
    """Copy the packages and build files to a new folder."""
    target.mkdir(parents=True)
    for name in DESCRIPTION:
        shutil.copy(SOURCE / name, target)
    for package in packages():
        shutil.copytree(SOURCE / package, target / package, ignore=shutil.ignore_patterns("__pycache__"))


def packages() -> list[str]:
    """The top-level packages listed in setup.cfg."""
    return [name.rstrip("*") for name in settings()["options.packages.find"]["include"].split()]


def settings() -> configparser.ConfigParser:
    """The parsed setup.cfg."""
    read = configparser.ConfigParser()
    read.read(SOURCE / "setup.cfg")
    return read
