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
def test_an_ascii_locale_loses_no_character(sluicemq):
    def run(line, stdin=""):
        ascii_locale = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0", "PYTHONIOENCODING": ""}
        command = [sys.executable, "-m", "sluicemq", *line.split()]
        return subprocess.run(
            command, env=os.environ | ascii_locale, input=stdin.encode(), capture_output=True, check=False
        )

    run("credentials add a --username a --password-stdin", "Tür")
    assert is_password("Tür".encode(), stored(sluicemq)[0].password_hash)
    sluicemq.works("credentials add-x509 Küche --common-name 厨房")
    listed = run("credentials list").stdout
    assert rb"K\xfcche" in listed
    assert rb"\u53a8\u623f" in listed
    rejected = run("credentials show Küche")
    assert (rejected.returncode, rejected.stderr.count(b"\n")) == (2, 1)
    assert b"LC_ALL" in rejected.stderr
