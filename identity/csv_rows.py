"""Reads CSV as people and spreadsheets save it. Errors never quote a cell, which may hold a misplaced password."""

from __future__ import annotations

import csv
import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from enum import StrEnum
from itertools import islice, zip_longest
from typing import NamedTuple, TypeVar

from contracts.text_files import MIB
from identity.errors import EntryExistsError, EntryNotFoundError, InvalidError

MAX_IMPORT_BYTES = 16 * MIB
MAX_IMPORT_ROWS = 100_000

Row = dict[str, str]
"""Cells by column. A column that the file lacks is absent; a cell that a short row lacks is empty."""

_MAX_ROW_LENGTH = MIB  # the csv module limits the size of a cell, but not the number of cells
_HEADER_SEARCH_LINES = 20
_FREE_TEXT = ("description", "reason")
_SEPARATORS = ",;\t|"
_BOOLEANS = {"": False, "false": False, "no": False, "0": False, "true": True, "yes": True, "1": True}
_Choice = TypeVar("_Choice", bound=StrEnum)


class _Header(NamedTuple):
    line: int
    separator: str
    columns: list[str]
    """Empty for a column without a name."""


def read_rows(
    text: str, columns: Collection[str], required: str, warnings: list[str]
) -> Iterator[tuple[int, Row]]:
    """Yield each non-empty row with the number of its first line. Unquoted cells are trimmed.

    Args:
        text: The file, as `contracts.text_files` decodes it.
        columns: The known columns, in snake case.
        required: The column that the header must have.
        warnings: Receives a line for each skipped title and each space that may matter.

    Raises:
        InvalidError: The file is malformed or too long.
    """
    header = _find_header(text, columns, required)
    _check_titles(text, header, warnings)
    for count, (number, source, cells) in enumerate(_records(text, header), 1):
        check_row_count(count)
        if len(cells) > 1 and all(
            _fold(cell) == _fold(column) for cell, column in zip_longest(cells, header.columns, fillvalue="")
        ):
            continue  # concatenated files repeat their header
        row = {}
        for position, (column, cell) in enumerate(zip_longest(header.columns, cells, fillvalue=""), 1):
            if column:
                row[column], note = _trim(column, cell, source, header.separator)
                if column not in _FREE_TEXT and not row[column].isprintable():
                    note = "contains an invisible or control character"
                if note:
                    warnings.append(f"line {number}: {column.replace('_', ' ')}: {note}")
            elif cell.strip():
                raise InvalidError(
                    f"line {number}: cell {position} has no column in the header: name the column, or put "
                    f"cells that contain {header.separator!r} in double quotes"
                )
        yield number, row


def lines_of(text: str) -> Iterator[str]:
    """Iterate over lines with their endings, without copying the whole text."""
    return (found[0] for found in re.finditer(r".*\n|.+", text))


def check_row_count(count: int) -> None:
    """Raise `InvalidError` above the row limit of an import."""
    if count > MAX_IMPORT_ROWS:
        raise InvalidError(f"the file has more than {MAX_IMPORT_ROWS:,} rows: split it")


@contextmanager
def at_line(number: int) -> Iterator[None]:
    """Add a line number to errors about a file's content."""
    try:
        yield
    except (InvalidError, EntryExistsError, EntryNotFoundError) as error:
        raise type(error)(f"line {number}: {error}") from None


def yes_or_no(cell: str, what: str) -> bool:
    """Parse a boolean cell, or raise `InvalidError`. An empty cell is false."""
    value = _BOOLEANS.get(cell.strip().lower())
    if value is None:
        raise InvalidError(f"{what}: write true or false")
    return value


def one_of(choices: type[_Choice], cell: str, what: str) -> _Choice:
    """Parse a choice, ignoring letter case, spaces and punctuation, or raise `InvalidError`."""
    for choice in choices:
        if _fold(choice) == _fold(cell):
            return choice
    raise InvalidError(f"{what}: write one of {', '.join(choices)}")


def _fold(name: str) -> str:
    return re.sub(r"[\W_]+", "", name).lower()


def _split(line: str, separator: str) -> list[str]:
    try:
        return next(csv.reader([line[:_MAX_ROW_LENGTH]], delimiter=separator, skipinitialspace=True))
    except csv.Error:
        return [line]


def _find_header(text: str, columns: Collection[str], required: str) -> _Header:
    """Choose the line and separator that yield the most known columns."""
    known = {_fold(column): column for column in columns}
    candidates = (
        (number, separator, [_fold(cell) for cell in _split(line, separator)])
        for number, line in enumerate(islice(lines_of(text or "\n"), _HEADER_SEARCH_LINES), 1)
        for separator in _SEPARATORS
    )
    number, separator, names = max(
        candidates, key=lambda one: (len(known.keys() & one[2]), -one[0], len(one[2]))
    )
    listed = ", ".join(column.replace("_", " ") for column in columns)
    if known.keys().isdisjoint(names):
        raise InvalidError(
            f"the file has no header: name its columns ({listed}) in the first line, separated by commas, "
            "semicolons or tabs"
        )
    for position, name in enumerate(names, 1):
        if name and name not in known:
            raise InvalidError(
                f"line {number}: column {position} is unknown: remove it or use one of {listed}"
            )
        if name and names.count(name) > 1:
            raise InvalidError(f"line {number}: the column {known[name]!r} appears twice: remove one")
    if _fold(required) not in names:
        raise InvalidError(f"line {number}: the column {required!r} is missing: add it")
    return _Header(number, separator, [known.get(name, "") for name in names])


def _check_titles(text: str, header: _Header, warnings: list[str]) -> None:
    for number, line in enumerate(islice(lines_of(text), header.line - 1), 1):
        cells = _split(line, header.separator)
        filled = sum(bool(cell.strip()) for cell in cells)
        if filled > 1 and len(cells) == len(header.columns):
            raise InvalidError(f"line {number} looks like data above the header: move it down or remove it")
        if filled and not line.startswith("sep="):  # Excel's separator hint
            warnings.append(f"line {number}: skipped as a title above the header")


def _records(text: str, header: _Header) -> Iterator[tuple[int, str, list[str]]]:
    """The first line number, source text and cells of each non-empty record below the header."""
    source: list[str] = []

    def recorded_lines() -> Iterator[str]:
        length = 0
        for line in islice(lines_of(text), header.line, None):
            length = length + len(line) if source else len(line)
            if length > _MAX_ROW_LENGTH:
                raise csv.Error(f"row larger than {_MAX_ROW_LENGTH:,} characters")
            source.append(line)
            yield line

    number = header.line + 1
    try:
        for cells in csv.reader(
            recorded_lines(), delimiter=header.separator, skipinitialspace=True, strict=True
        ):
            if any(map(str.strip, cells)):
                yield number, "".join(source), cells
            number += len(source)
            source.clear()
    except csv.Error as error:
        raise InvalidError(
            f"line {number}: this is not CSV ({error}): check for an unclosed quote, or a space or text after one"
        ) from None


def _trim(column: str, cell: str, source: str, separator: str) -> tuple[str, str | None]:
    """A cell's value, and a warning if its surrounding spaces are ambiguous."""
    trimmed = cell.strip()
    if not trimmed:
        return "", None
    # The csv module does not report whether a cell was quoted.
    if '"' + cell.replace('"', '""') + '"' in source:
        return cell, None if cell == trimmed else "kept a leading or trailing space inside the quotes"
    if column == "password" and any(
        raw != trimmed == raw.strip() for raw in source.rstrip("\n").split(separator)
    ):
        return trimmed, "removed surrounding spaces; put the cell in double quotes to keep them"
    return trimmed, None
