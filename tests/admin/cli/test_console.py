"""Text that users chose reaches the terminal as text."""

import os
import subprocess
import sys

import pytest
from rich.table import Table

from admin.cli.console import out
from sluicemq.identity.passwords import is_password
from tests.admin.cli.test_imports import stored

NAME = "a\x1b[2J\x9b\r\u202e[/b]00:ab:cd:é"
SHOWN = r"a\x1b[2J\x9b\r\u202e[/b]00:ab:cd:é"


def test_progress_is_one_escaped_line(sluicemq):
    blocked, warning = sluicemq.works("blocked add", f"{NAME}\nb").err.splitlines()
    assert blocked == f"Blocked {SHOWN}\\nb"
    assert SHOWN in warning


def test_results_and_table_cells_are_escaped(capsys):
    table = Table("name")
    table.add_row(NAME)
    out.print(NAME, table)
    assert capsys.readouterr().out.count(SHOWN) == 2


@pytest.mark.parametrize("command", ["users remove", "users list", "blocked import"])
def test_errors_have_no_control_characters(sluicemq, command):
    result = sluicemq(command, NAME)
    assert result.status != 0
    assert not {"\x1b", "\x9b", "\r"} & set(result.err)


@pytest.mark.integration
@pytest.mark.long
def test_commands_use_utf_8_in_an_ascii_locale(sluicemq):
    def run(line, stdin="", encoding="utf-8"):
        command = [sys.executable, "-m", "sluicemq", *line.encode(encoding).split()]
        environment = os.environ | {"LC_ALL": "C", "PYTHONCOERCECLOCALE": "0"}
        return subprocess.run(command, env=environment, input=stdin.encode(encoding), capture_output=True)

    run("credentials add Küche --username a --password-stdin", "Tür")
    assert is_password("Tür".encode(), stored(sluicemq)[0].password_hash)
    assert "Küche" in run("credentials list").stdout.decode()
    for line in ("credentials show Küche", "credentials add b --username b --password-stdin"):
        rejected = run(line, "Tür", "latin-1")
        assert (rejected.returncode, rejected.stderr.count(b"\n")) == (2, 1)
        assert b"is not UTF-8" in rejected.stderr
