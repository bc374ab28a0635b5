"""Options and output that the list commands share. A list of any length is printed in constant memory."""

import json
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import chain, islice
from typing import Annotated, Any

import typer
from rich.cells import cell_len
from rich.table import Table
from rich.text import Text

from admin.cli.console import notify, out
lazy from sluicemq.identity.imports.disk_collections import DiskList

Search = Annotated[
    str,
    typer.Option(help="List only entries that contain this text, in any letter case.", show_default=False),
]
Limit = Annotated[int | None, typer.Option(min=1, help="Maximum number of entries.", show_default="all")]
AsJson = Annotated[bool, typer.Option("--json", help="Print one JSON object per entry.")]

MAX_TABLE_ROWS = 200
"""A longer list has one line per entry: a table holds all its rows in memory, and draws a row in about 1 ms."""

_MAX_PADDED_WIDTH = 60  # one long value must not widen every line


@dataclass(frozen=True)
class Listing[Entry]:
    """How one kind of entry is listed."""

    columns: Sequence[str]
    cells: Callable[[Entry], Sequence[Text]]
    """An entry's cell in each column, with untrusted text escaped."""
    fields: Callable[[Entry], Mapping[str, Any]]
    """An entry's JSON object, without secrets. A search looks at its strings, except keywords."""
    if_empty: str | None = None
    """Advice for when no entry exists."""
    warnings: Callable[[Entry], Iterable[str]] = lambda _: ()
    """An entry's likely mistakes, for stderr."""

    def print(self, entries: Iterable[Entry], search: str, limit: int | None, *, as_json: bool) -> None:
        """Print the first `limit` entries that contain `search`, and say on stderr if there are more."""
        wanted = search.casefold()
        matching = (entry for entry in entries if not wanted or _contains(self.fields(entry), wanted))
        warnings: DiskList[str] = DiskList()
        shown = self._collecting(warnings, islice(matching, limit and min(limit, sys.maxsize)))
        first = list(islice(shown, MAX_TABLE_ROWS + 1))
        if as_json:
            sys.stdout.writelines(json.dumps(self.fields(entry)) + "\n" for entry in chain(first, shown))
        elif len(first) > MAX_TABLE_ROWS:
            sys.stdout.writelines(self._lines(first, shown))
        else:
            table = Table(*self.columns)
            for entry in first:
                table.add_row(*self.cells(entry))
            out.print(table)
        sys.stdout.flush()
        for warning in warnings:
            notify(f"Warning: {warning}")
        if next(matching, None) is not None:
            notify(f"Listed the first {limit:,}: raise --limit to see more.")
        elif not first and search:
            notify(f"No entry contains {search!r}.")
        elif not first and self.if_empty:
            notify(self.if_empty)

    def _collecting(self, warnings: DiskList[str], entries: Iterable[Entry]) -> Iterator[Entry]:
        for entry in entries:
            warnings += self.warnings(entry)
            yield entry

    def _lines(self, first: list[Entry], rest: Iterable[Entry]) -> Iterator[str]:
        """Columns as wide as the first entries need; a longer cell shifts the rest of its line."""
        rows = (
            [cell.plain.replace("\n", "; ") for cell in self.cells(entry)] for entry in chain(first, rest)
        )
        head = [self.columns, *islice(rows, len(first))]
        widths = [min(max(map(cell_len, column)), _MAX_PADDED_WIDTH) for column in zip(*head, strict=True)]
        for row in chain(head, rows):
            padded = (cell + " " * (width - cell_len(cell)) for cell, width in zip(row, widths, strict=True))
            yield "  ".join(padded).rstrip() + "\n"


def _contains(value: object, wanted: str) -> bool:
    if isinstance(value, str):
        # Otherwise a search for a name such as "dev" would find every client of the type DEVICE.
        return not isinstance(value, Enum) and wanted in value.casefold()
    if isinstance(value, Mapping):
        value = list(value.values())
    return isinstance(value, list | tuple) and any(_contains(element, wanted) for element in value)
