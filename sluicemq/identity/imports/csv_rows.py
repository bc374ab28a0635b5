"""Reads CSV as people and spreadsheets save it. Errors never quote a data cell, which may hold a misplaced password."""

import csv
import re
import shlex
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from enum import StrEnum
from itertools import chain, islice, zip_longest
from typing import NamedTuple

from sluicemq.formats.text_files import MIB
from sluicemq.identity.errors import EntryExistsError, EntryNotFoundError, InvalidError
from sluicemq.identity.imports.disk_collections import DiskList

MAX_IMPORT_BYTES = 16 * MIB
"""The size of a file that is held in memory, such as an upload."""
MAX_ROW_LENGTH = 4 * MIB
"""Characters. The longest exported row has under 3 Mi: 200 rules of 1,000 characters, each escaped to 12."""

Lines = str | Iterable[str]
"""A file as `sluicemq.formats.text_files` decodes it: the whole text, or its lines with their endings, read once."""
Row = dict[str, str]
"""Cells by column. A column that the file lacks is absent; a cell that a short row lacks is empty."""

_HEADER_SEARCH_LINES = 20
_MAX_SHOWN_NAME = 80
_FREE_TEXT = ("description", "reason")
_SEPARATORS = "\t;|,"
"""If a header has several, the first counts: the later ones are likelier to be part of a column's name."""
_SNIFFED_LENGTH = 1_000  # the sniffer's time grows faster than its sample
_CODE_FENCE = re.compile("`{3,}|~{3,}")
_BOOLEANS = {"": False, "false": False, "no": False, "0": False, "true": True, "yes": True, "1": True}

# The module's limit applies to the whole process, and to a cell but not to the number of cells.
csv.field_size_limit(max(csv.field_size_limit(), MAX_ROW_LENGTH))


class _Header(NamedTuple):
    line: int
    separator: str
    columns: list[str]
    """Empty for a column without a name."""
    ignored: set[int]
    """The positions of the columns to skip, from 1."""


def read_rows(
    text: Lines,
    columns: Collection[str],
    required: str,
    warnings: DiskList[str],
    ignored: Collection[str] = (),
) -> Iterator[tuple[int, Row]]:
    """Yield each non-empty row with the number of its first line. Unquoted cells are trimmed.

    Args:
        text: The file.
        columns: The known columns, in snake case.
        required: The column that the header must have.
        warnings: Receives a line for each skipped title and each space that may matter.
        ignored: Columns to skip if the file has them. Any other unknown column is an error.

    Raises:
        InvalidError: The file is malformed.
    """
    lines = lines_of(text)
    top = list(islice(lines, _HEADER_SEARCH_LINES))
    header = _find_header(top, columns, required, ignored)
    _check_titles(top, header, warnings)
    for number, source, cells in _records(chain(top[header.line :], lines), header):
        if len(cells) > 1 and all(
            _fold(cell) == _fold(column) for cell, column in zip_longest(cells, header.columns, fillvalue="")
        ):
            continue  # concatenated files repeat their header
        if _CODE_FENCE.fullmatch("".join(cells).strip()):  # copied with the rows from a Markdown page
            warnings.append(f"line {number}: skipped as a code fence")
            continue
        row = {}
        for position, (column, cell) in enumerate(zip_longest(header.columns, cells, fillvalue=""), 1):
            if position in header.ignored:
                continue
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


def lines_of(text: Lines) -> Iterator[str]:
    """Iterate over lines with their endings, without copying the whole text."""
    return (found[0] for found in re.finditer(r".*\n|.+", text)) if isinstance(text, str) else iter(text)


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


def one_of[Choice: StrEnum](choices: type[Choice], cell: str, what: str) -> Choice:
    """Parse a choice, ignoring letter case, spaces and punctuation, or raise `InvalidError`."""
    for choice in choices:
        if _fold(choice) == _fold(cell):
            return choice
    raise InvalidError(f"{what}: write one of {', '.join(choices)}")


def _fold(name: str) -> str:
    return re.sub(r"[\W_]+", "", name).lower()


def _split(line: str, separator: str) -> list[str]:
    try:
        return next(csv.reader([line[:MAX_ROW_LENGTH]], delimiter=separator, skipinitialspace=True))
    except csv.Error:
        return [line]


def _separator_of(header: str) -> str:
    sniffer = csv.Sniffer()
    sniffer.preferred = list(_SEPARATORS)
    try:
        return sniffer.sniff(header[:_SNIFFED_LENGTH], _SEPARATORS).delimiter
    except csv.Error:  # a single column
        return ","


def _find_header(
    top: list[str], columns: Collection[str], required: str, ignored: Collection[str]
) -> _Header:
    """The header is the first line that names the most known columns."""
    known = {_fold(column): column for column in columns}

    def known_count(line: str) -> int:
        return len(known.keys() & map(_fold, set(re.split(f"[{_SEPARATORS}]", line))))

    number, line = max(enumerate(top or ["\n"], 1), key=lambda numbered: known_count(numbered[1]))
    separator = _separator_of(line)
    cells = _split(line, separator)
    names = [_fold(cell) for cell in cells]
    listed = ", ".join(column.replace("_", " ") for column in columns)
    if known.keys().isdisjoint(names):
        raise InvalidError(
            f"the file has no header: name its columns ({listed}) in the first line, separated by commas, "
            "semicolons or tabs, and quote a name that contains one of these"
        )
    unwanted = {_fold(name) for name in ignored}
    skipped = {position for position, cell in enumerate(cells, 1) if cell.strip() and _fold(cell) in unwanted}
    for position, name in enumerate(names, 1):
        if position in skipped:
            continue
        if name and name not in known:
            # With one known name, the line could be data, and this cell a password.
            is_header = _fold(required) in names and (len(known.keys() & names) > 1 or name.isalpha())
            cell = cells[position - 1].strip()
            is_shown = is_header and cell.isprintable() and len(cell) <= _MAX_SHOWN_NAME
            what, argument = (repr(cell), shlex.quote(cell)) if is_shown else ("it", "NAME")
            raise InvalidError(
                f"line {number}: column {position} is unknown: remove {what}, skip it with "
                f"--ignore-column {argument}, or use one of {listed}"
            )
        if name and names.count(name) > 1:
            raise InvalidError(f"line {number}: the column {known[name]!r} appears twice: remove one")
    if _fold(required) in unwanted:
        raise InvalidError(f"the column {required!r} is required: do not ignore it")
    if _fold(required) not in names:
        raise InvalidError(f"line {number}: the column {required!r} is missing: add it")
    return _Header(number, separator, [known.get(name, name) for name in names], skipped)


def _check_titles(top: list[str], header: _Header, warnings: DiskList[str]) -> None:
    for number, line in enumerate(top[: header.line - 1], 1):
        cells = _split(line, header.separator)
        filled = sum(bool(cell.strip()) for cell in cells)
        if filled > 1 and len(cells) == len(header.columns):
            raise InvalidError(f"line {number} looks like data above the header: move it down or remove it")
        if filled and not line.startswith("sep="):  # Excel's separator hint
            warnings.append(f"line {number}: skipped as a title above the header")


def _records(lines: Iterable[str], header: _Header) -> Iterator[tuple[int, str, list[str]]]:
    """The first line number, source text and cells of each non-empty record below the header."""
    source: list[str] = []

    def recorded_lines() -> Iterator[str]:
        length = 0
        for line in lines:
            length = length + len(line) if source else len(line)
            if length > MAX_ROW_LENGTH:
                raise csv.Error(f"row larger than {MAX_ROW_LENGTH:,} characters")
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
