"""Reads the Compose files with Compose itself, which needs no Docker engine for that."""

import json
import os
import subprocess
import sysconfig
from pathlib import Path

from tests.docs.deployment.product import DEPLOY

ROOT = DEPLOY.parent
FOLDER = DEPLOY / "compose"
FILE = FOLDER / "compose.yaml"
SECRETS = {"POSTGRES_PASSWORD": "p0", "VALKEY_PASSWORD": "v0"}


def compose(*arguments: str, file: Path = FILE, **variables: str) -> subprocess.CompletedProcess[str]:
    program = Path(sysconfig.get_path("scripts")) / "docker-compose"
    environment = {"PATH": os.environ["PATH"], "HOME": str(ROOT), **variables}
    return subprocess.run(
        [str(program), "--file", str(file), *arguments], env=environment, capture_output=True, text=True
    )


def read_project(file=FILE):
    """compose.yaml with all profiles, in canonical form."""
    done = compose("--profile", "*", "config", "--format", "json", file=file, **SECRETS)
    assert done.returncode == 0, done.stderr
    assert "warning" not in done.stderr.lower()
    return json.loads(done.stdout)
