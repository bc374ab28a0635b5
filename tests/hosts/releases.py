"""Installs releases with install.sh into cached folders, which the hosts see in /opt."""

import hashlib
import re
import shutil
import sys
import tempfile
import zipfile
from pathlib import Path

from admin.stack.jars import DESCRIPTION
from admin.stack.wheel import SOURCE, build_wheel, settings
from tests.hosts.commands import run
from tests.hosts.debian import CACHE, CONDA_CREATE, PYTHON
from tests.upgrade.release import LATEST

OPT = CACHE / "opt"
CURRENT, PREVIOUS = "sluicemq-current", f"sluicemq-{LATEST}"
"""Folders of `OPT`. Each also has its release's deploy folder."""
RUNTIME = "runtime"
"""The folder of `OPT` with Python and Java. This machine installs for the hosts, which reach no package index."""
PREVIOUS_RUNTIME = f"runtime-{LATEST}"
"""The folder of `OPT` with the previous release's Python."""


def install_runtime():
    """Install Python and Java as the recipe does, once."""
    if not (OPT / RUNTIME / "bin/java").exists():
        _with_opt(shutil.which("micromamba"), *CONDA_CREATE, f"--prefix=/opt/{RUNTIME}", PYTHON, "openjdk=25")


def install_current():
    """Install the working tree. The dependencies stay for as long as their description is the same."""
    setup = settings()
    inputs = [setup["options"]["install_requires"], *setup["options.extras_require"].values()]
    files = [DESCRIPTION, SOURCE / "deploy/install.sh", SOURCE / "deploy/constraints.txt"]
    inputs += [file.read_text() for file in files]
    key = hashlib.sha256("".join(inputs).encode()).hexdigest()
    with tempfile.TemporaryDirectory() as folder:
        wheel = build_wheel(Path(folder))
        if not (OPT / CURRENT / key).exists():
            _install(SOURCE, wheel, CURRENT, key, f"/opt/{RUNTIME}/bin/python")
        elif not _is_installed(wheel):
            _with_opt(f"/opt/{CURRENT}/bin/pip", "install", "--no-deps", "--force-reinstall", wheel)
    _copy_deployment_files(SOURCE, CURRENT)


def install_previous():
    """Install the previous release from git history, once."""
    if all((OPT / PREVIOUS / name).exists() for name in (LATEST, "deploy")):
        return
    with tempfile.TemporaryDirectory() as folder:
        run("git", "-C", SOURCE, "archive", "--output", f"{folder}/source.tar", LATEST)
        run("tar", "-xf", "source.tar", cwd=folder)
        run("env", "-u", "PYTHONPATH", sys.executable, "-m", "pip", "wheel", "--no-deps", ".", cwd=folder)
        [wheel] = Path(folder).glob("*.whl")
        python = f"python={Path(folder, '.python-version').read_text().strip()}"
        _with_opt(shutil.which("micromamba"), *CONDA_CREATE, f"--prefix=/opt/{PREVIOUS_RUNTIME}", python)
        _install(Path(folder), wheel, PREVIOUS, LATEST, f"/opt/{PREVIOUS_RUNTIME}/bin/python")


def _install(source, wheel, release, key, python):
    shutil.rmtree(OPT / release, ignore_errors=True)
    script = source / "deploy/install.sh"
    _with_opt(f"PYTHON={python}", "sh", script, f"/opt/{release}", wheel, "spark,postgresql,admin")
    _copy_deployment_files(source, release)
    (OPT / release / key).touch()


def _is_installed(wheel):
    """Whether the installed files have the hashes in the wheel's RECORD."""
    with zipfile.ZipFile(wheel) as archive:
        [name] = (name for name in archive.namelist() if name.endswith(".dist-info/RECORD"))
        hashes = re.findall(r"sha256=[\w-]+", archive.read(name).decode())
    installed = "".join(file.read_text() for file in (OPT / CURRENT).glob(f"lib/*/site-packages/{name}"))
    return all(digest in installed for digest in hashes)


def _copy_deployment_files(source, release):
    shutil.rmtree(OPT / release / "deploy", ignore_errors=True)
    shutil.copytree(source / "deploy", OPT / release / "deploy")


def _with_opt(*command):
    """A virtual environment works only at the path where it was made."""
    OPT.mkdir(parents=True, exist_ok=True)
    script = 'umask 022; mount --bind "$0" /opt; exec env -u PYTHONPATH -u SLUICEMQ_HOME "$@"'
    run("unshare", "--mount", "sh", "-ec", script, OPT, *command, cwd="/")
