"""`python -m bench.soak FILE`: the table of a running, interrupted or finished soak."""

import sys
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from bench.report.tables import terminal_table
from bench.soak.samples import read_samples
from bench.soak.verdict import judge


def show(
    file: Annotated[Path, typer.Argument(exists=True, dir_okay=False, help="A soak's samples.jsonl.")],
) -> None:
    """Judge the samples that a soak has written so far."""
    samples = read_samples(file)
    if not samples:
        raise typer.BadParameter(f"{file} has no samples: give the samples.jsonl of a soak that has begun")
    Console(width=None if sys.stdout.isatty() else 140).print(terminal_table(judge(samples)))


typer.run(show)
