"""A run's report: a table for the terminal, and everything as JSON."""

import json
import lzma
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter
from rich.table import Column, Table

from tests.chaos.faults import Injection
from tests.chaos.history import History
from tests.chaos.recovery import GOAL
from tests.chaos.run import Outcome
from tests.chaos.verdict import Verdict

_MAX_VIOLATIONS = 5
"""Printed for each guarantee. One defect can cause thousands."""


def faults_table(injections: Sequence[Injection]) -> Table:
    """A row for each fault, with its observed effects."""
    table = Table(Column("at s", justify="right"), "fault", Column("lasted s", justify="right"), "effects")
    for injection in injections:
        table.add_row(f"{injection.at:.0f}", str(injection), f"{injection.lasted:.1f}", injection.effects)
    return table


def recovery_table(injections: Sequence[Injection]) -> Table:
    """A row for each fault whose recovery was measured."""
    headings = ("longest PUBACK s", "longest delivery s", f"deliveries resume after s (goal {GOAL:g})")
    table = Table("fault", *(Column(heading, justify="right") for heading in headings), "slowest subscriber")
    for injection in injections:
        if recovery := injection.recovery:
            figures = recovery.acknowledgement_stall, recovery.delivery_stall, recovery.delivery_lag
            table.add_row(
                str(injection),
                *(f"{figure:.1f}" for figure in figures),
                recovery.slowest_subscriber + (" (goal missed)" if recovery.delivery_lag > GOAL else ""),
            )
    return table


def verdict_table(verdict: Verdict) -> Table:
    """A row for each guarantee."""
    counts = (Column(name, justify="right") for name in ("checked", "violations"))
    table = Table("guarantee", *counts, "cases", "excused: cases, events, most for one event of its bound")
    for guarantee, row in verdict.rows.items():
        table.add_row(
            guarantee,
            f"{row.checked.total():,}",
            f"{len(row.violations):,}",
            _listed(row.checked),
            "\n".join(
                f"{excuse}: {covered.cases:,}, {covered.events:,}, {covered.most:,} of {covered.bound:,}"
                for excuse, covered in row.coverage.items()
            ),
            style="bold red" if row.violations or not row.checked else None,
        )
    return table


def _listed(counts: Counter[str]) -> str:
    return "\n".join(f"{name}: {count:,}" for name, count in counts.most_common())


def first_violations(verdict: Verdict) -> list[str]:
    """A few violations of each guarantee."""
    rows = {
        name: replace(row, violations=row.violations[:_MAX_VIOLATIONS]) for name, row in verdict.rows.items()
    }
    return Verdict(rows).violations


def closing_line(outcome: Outcome) -> str:
    """The result in one line, followed by the first violations."""
    injections = outcome.injections
    about = (
        f"seed {outcome.options.seed}, {len(injections)} faults,"
        f" {sum(injection.failover_seconds is not None for injection in injections)} router failovers,"
        f" {_published(outcome):,} messages,"
        f" {sum(injection.acknowledged_offline for injection in injections):,} acknowledged offline"
    )
    if outcome.holds:
        delivered = sum(len(session.arrivals) for session in outcome.history.sessions)
        return f"PASSED ({about}): {delivered:,} deliveries, no violations."
    heading = f"FAILED ({about}) with {len(outcome.violations):,} violations:"
    return "\n  ".join([heading, *outcome.problems, *first_violations(outcome.verdict)])


def _published(outcome: Outcome) -> int:
    return sum(map(len, outcome.history.published.values()))


def as_json(outcome: Outcome) -> dict[str, Any]:
    """The report as plain data."""
    return {
        "holds": outcome.holds,
        "options": asdict(outcome.options),
        "faults": dict(Counter(sorted(map(str, outcome.injections)))),
        "injections": [asdict(injection) for injection in outcome.injections],
        "published": _published(outcome),
        "guarantees": {
            guarantee: {
                "checked": row.checked,
                "excused": row.excused,
                "coverage": {excuse: covered._asdict() for excuse, covered in row.coverage.items()},
                "violations": len(row.violations),
            }
            for guarantee, row in outcome.verdict.rows.items()
        },
        "violations": outcome.violations,
    }


def write_report(outcome: Outcome, file: Path) -> None:
    """Write the JSON file, creating its folder."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(as_json(outcome), indent=1, ensure_ascii=False) + "\n")


def write_history(history: History, file: Path) -> None:
    """Save a history as JSON, with `Infinity` for what never happened."""
    file.write_text(json.dumps(asdict(history)))


def read_history(file: Path) -> History:
    """Load what `write_history` saved, also after `xz`. Raises `ValueError` for anything else."""
    try:
        content = lzma.decompress(file.read_bytes()) if file.suffix == ".xz" else file.read_bytes()
    except lzma.LZMAError as error:
        raise ValueError(str(error)) from None
    return TypeAdapter(History).validate_python(json.loads(content))
