"""The line syntax that Mosquitto's password and ACL files share."""

from collections.abc import Callable

from sluicemq.identity.errors import EntryExistsError, InvalidError
from sluicemq.identity.imports.csv_rows import Lines, lines_of

_MAX_ERRORS = 5


def read_lines(text: Lines, file: str, read_line: Callable[[int, str], None]) -> None:
    """Call `read_line` with the number and trimmed text of each line that is neither empty nor a comment.

    Raises:
        InvalidError: It rejected lines. The message lists the first few, each with `file` and its number.
    """
    errors = []
    trimmed = enumerate(map(str.strip, lines_of(text)), 1)
    entries = ((number, line) for number, line in trimmed if line and not line.startswith("#"))
    for number, line in entries:
        try:
            read_line(number, line)
        except (InvalidError, EntryExistsError) as error:
            errors.append(f"{file} line {number}: {error}")
        if len(errors) == _MAX_ERRORS:
            break
    if errors:
        raise InvalidError("; ".join(errors))
