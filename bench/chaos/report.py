"""A run's report: a table for the terminal, and everything as JSON."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from rich.table import Column, Table

from bench.chaos.faults import Injection
from bench.chaos.recovery import GOAL
from bench.chaos.roamer import role_changes
from bench.chaos.run import Outcome
from bench.chaos.verdict import FINDING_KINDS

_MAX_FINDINGS = 200
"""Per subscriber in the JSON file. The timeline has all of them."""
_MAX_VIOLATIONS = 5
"""In the closing line."""


def faults_table(injections: Sequence[Injection]) -> Table:
    """A row for each fault, with its observed effects."""
    table = Table(Column("at s", justify="right"), "fault", Column("lasted s", justify="right"), "effects")
    for one in injections:
        table.add_row(f"{one.at:.0f}", str(one), f"{one.lasted:.1f}", one.effects)
    return table


def recovery_table(injections: Sequence[Injection]) -> Table:
    """A row for each fault whose recovery was measured."""
    headings = ("longest PUBACK s", "longest delivery s", f"deliveries resume after s (goal {GOAL:g})")
    table = Table("fault", *(Column(heading, justify="right") for heading in headings), "slowest subscriber")
    for one in injections:
        if recovery := one.recovery:
            figures = recovery.acknowledgement_stall, recovery.delivery_stall, recovery.delivery_lag
            table.add_row(
                str(one),
                *(f"{figure:.1f}" for figure in figures),
                recovery.slowest_subscriber + (" (goal missed)" if recovery.delivery_lag > GOAL else ""),
            )
    return table


def verdicts_table(outcome: Outcome) -> Table:
    """A row for each subscriber."""
    table = Table(
        Column("subscriber"),
        *(
            Column(name, justify="right")
            for name in (
                "connections",
                "role changes",
                "delivered",
                "of",
                "QoS 1 repeats",
                "overtaken",
                *FINDING_KINDS,
            )
        ),
        title="Deliveries",
    )
    for verdict in outcome.verdicts:
        table.add_row(
            verdict.name,
            str(len(outcome.visits[verdict.name])),
            str(role_changes(outcome.visits[verdict.name])),
            f"{verdict.delivered:,}",
            f"{verdict.expected:,}",
            f"{verdict.again:,}",
            f"{verdict.overtaken:,}",
            *(f"{verdict.count(kind):,}" for kind in FINDING_KINDS),
            style="bold red" if verdict.findings else None,
        )
    return table


def closing_line(outcome: Outcome) -> str:
    """The result in one line."""
    injections = outcome.injections
    about = (
        f"seed {outcome.options.seed}, {len(injections)} faults,"
        f" {sum(one.failover_seconds is not None for one in injections)} router failovers,"
        f" {outcome.published:,} messages,"
        f" {sum(one.acknowledged_offline for one in injections):,} acknowledged offline"
    )
    if outcome.holds:
        delivered = sum(verdict.delivered for verdict in outcome.verdicts)
        return f"PASSED ({about}): {delivered:,} deliveries, no violations."
    first = "; ".join(outcome.violations[:_MAX_VIOLATIONS])
    return f"FAILED ({about}) with {len(outcome.violations):,} violations: {first}."


def as_json(outcome: Outcome) -> dict[str, Any]:
    """The report as plain data."""
    return {
        "holds": outcome.holds,
        "options": asdict(outcome.options),
        "faults": dict(Counter(sorted(map(str, outcome.injections)))),
        "injections": [asdict(injection) for injection in outcome.injections],
        "published": outcome.published,
        "violations": list(outcome.violations),
        "subscribers": {
            verdict.name: {
                "expected": verdict.expected,
                "delivered": verdict.delivered,
                "again": verdict.again,
                "overtaken": verdict.overtaken,
                **{kind: verdict.count(kind) for kind in FINDING_KINDS},
                "findings": [asdict(finding) for finding in verdict.findings[:_MAX_FINDINGS]],
            }
            for verdict in outcome.verdicts
        },
        "visits": {name: [asdict(visit) for visit in visits] for name, visits in outcome.visits.items()},
    }


def write_report(outcome: Outcome, file: Path) -> None:
    """Write the JSON file, creating its folder."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(as_json(outcome), indent=1, ensure_ascii=False) + "\n")
