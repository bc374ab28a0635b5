"""Text that users chose reaches the terminal as text."""

import pytest
from rich.table import Table

from admin.cli.console import out

NAME = "a\x1b[2J\x9b\r\u202e[/b]00:ab:cd:é"
SHOWN = r"a\x1b[2J\x9b\r\u202e[/b]00:ab:cd:é"


def test_progress_is_one_escaped_line(sluicemq):
    assert sluicemq.works("blocked add", f"{NAME}\nb").err == f"Blocked {SHOWN}\\nb\n"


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
