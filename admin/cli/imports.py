"""Arguments and output that the import commands share."""

import sys
import time
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify
from admin.errors import AdminError, UsageError
lazy from sluicemq.formats.text_files import TextFileError, stream_lines
lazy from sluicemq.identity.imports.csv_rows import MAX_ROW_LENGTH
lazy from sluicemq.identity.imports.import_report import ImportReport
lazy from sluicemq.telemetry.escaping import printable

CsvFile = Annotated[Path, typer.Argument(help="A CSV file with a header.", exists=True, dir_okay=False)]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Validate and report, but store nothing.")]
IgnoredColumns = Annotated[
    list[str] | None,
    typer.Option("--ignore-column", metavar="NAME", help="A column to skip, such as Notes; repeatable."),
]

_PROGRESS_SECONDS = 5


def import_lines(path: Path) -> Iterator[str]:
    """Yield the lines of a file to import, which may have any size.

    Raises:
        AdminError: It cannot be read.
        UsageError: It is not text.
    """
    try:
        yield from stream_lines(path, MAX_ROW_LENGTH)
    except TextFileError as error:
        kind = AdminError if isinstance(error.__cause__, OSError) else UsageError
        raise kind(f"{error}.") from error


class HashingProgress:
    """Prints a line on stderr every few seconds, which suits both a terminal and a log."""

    def __init__(self) -> None:
        self._started_at = self._printed_at = 0.0

    def __call__(self, done: int, total: int) -> None:
        """`done` of `total` passwords are hashed; 0 starts the clock."""
        now = time.monotonic()
        if not done:
            self._started_at = self._printed_at = now
        elif now - self._printed_at >= _PROGRESS_SECONDS:
            self._printed_at = now
            left = timedelta(seconds=round((now - self._started_at) * (total - done) / done))
            notify(f"Hashed {done:,} of {total:,} passwords, {left} left")


def print_report(report: ImportReport, summary: str, *, dry_run: bool) -> None:
    """Print warnings and widened rights on stdout, and the summary on stderr."""
    for label, lines in (("Warning", report.warnings), ("Rights widen", report.widened)):
        sys.stdout.writelines(f"{label}: {printable(line)}\n" for line in lines)
    sys.stdout.flush()
    notify(f"Dry run, nothing stored. Would have {summary}" if dry_run else summary.capitalize())
