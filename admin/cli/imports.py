"""Arguments and output that the import commands share."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from admin.cli.cells import plain
from admin.cli.console import notify, out
from admin.errors import AdminError, UsageError
from contracts.text_files import MIB, TextFileError, read_text
from identity.csv_rows import MAX_IMPORT_BYTES, MAX_IMPORT_ROWS
from identity.import_report import ImportReport

CsvFile = Annotated[
    Path,
    typer.Argument(
        help=f"A CSV file with a header; at most {MAX_IMPORT_BYTES // MIB} MiB and {MAX_IMPORT_ROWS:,} rows.",
        exists=True,
        dir_okay=False,
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Validate and report, but store nothing.")]


def read_import(path: Path) -> str:
    """The text of a file to import.

    Raises:
        AdminError: It cannot be read.
        UsageError: It is too large or not text.
    """
    try:
        return read_text(path, MAX_IMPORT_BYTES)
    except TextFileError as error:
        kind = AdminError if isinstance(error.__cause__, OSError) else UsageError
        raise kind(f"{error}.") from error


def print_report(report: ImportReport, summary: str, *, dry_run: bool) -> None:
    """Print warnings and widened rights on stdout, and the summary on stderr."""
    for label, lines in (("Warning", report.warnings), ("Rights widen", report.widened)):
        for line in lines:
            out.print(plain(f"{label}: {line}"), soft_wrap=True)
    notify(f"Dry run, nothing stored. Would have {summary}" if dry_run else summary.capitalize())
