"""The package installed from a git URL, without extras."""

import shutil
import subprocess

import pytest

from admin.stack.wheel import SOURCE, copy_sources
from tests.packaging.installation import Installation

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    root = tmp_path_factory.mktemp("installed")
    # A repository of the working tree, so that uncommitted changes are tested too.
    repository = root / "repository"
    copy_sources(repository)
    shutil.copy(SOURCE / ".gitignore", repository)
    git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    for step in (["init", "-q"], ["add", "."], ["commit", "-qm", "Snapshot"]):
        subprocess.run([*git, *step], cwd=repository, check=True)
    installation = Installation(root)
    # pip 23 rejects this form without a host name.
    installation.install(f"sluicemq @ git+file://localhost{repository}")
    return installation


def test_a_command_works(installed):
    done = installed.run("sluicemq", "credentials", "list", "--database=sqlite:///identity.db")
    assert done.returncode == 0, done.stderr
    assert (installed.folder / "identity.db").is_file()
    assert installed.imported_decoys() == []


@pytest.mark.parametrize(
    ("command", "extra"),
    [
        ("submit router --print", "spark"),
        ("up --port=0", "embedded"),
        ("demo", "demo"),
        ("notebooks", "notebooks"),
        ("admin --database=sqlite:///identity.db --listen=127.0.0.1:0", "admin"),
        ("users list --database=postgresql://user@/identity?host={folder}", "postgresql"),
    ],
)
def test_a_missing_extra_is_named(installed, tmp_path, command, extra):
    done = installed.run("sluicemq", *command.format(folder=tmp_path).split())
    assert done.returncode != 0
    assert "Traceback" not in done.stderr
    assert f"sluicemq[{extra}]" in done.stderr.splitlines()[-1]
