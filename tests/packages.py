"""Installs packages whose requirements conflict with the project's, each into a folder of its own."""

import subprocess
import sys
import tempfile
from pathlib import Path

from sluicemq.configuration.cache_folder import home

AMQTT = "amqtt==0.12.2"
"""A broker and a client. It requires an older websockets than the gateway does."""


def installed(requirement: str, *options: str) -> Path:
    """A folder for Python's path with a pinned package. It is installed once, into the download cache."""
    # Compiled modules fit only one version of Python.
    folder = home() / "test-packages" / sys.implementation.cache_tag / requirement
    if not folder.is_dir():
        folder.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent) as temporary:
            target = Path(temporary, "new")
            pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--no-warn-conflicts"]
            subprocess.run([*pip, f"--target={target}", *options, requirement], check=True)
            if not folder.is_dir():
                target.rename(folder)
    return folder
