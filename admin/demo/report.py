"""The demo's progress display and result tables."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn
from rich.table import Column, Table

from admin.demo.replay import Outcome
from admin.demo.replay import Progress as OnProgress
from admin.demo.verdict import SubscriptionResult

_LINES = 5
"""Progress lines to print when the output is not a terminal."""


@contextmanager
def shown_progress(console: Console, messages: int, deliveries: int) -> Iterator[OnProgress]:
    """Show the replay's progress: three bars in a terminal, a few lines in a pipe."""
    if not console.is_terminal:
        yield _lines(console, messages, deliveries)
        return
    columns = (TextColumn("{task.description:12}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, console=console) as bars:
        tasks = [
            bars.add_task(what, total=total)
            for what, total in (
                ("published", messages),
                ("acknowledged", messages),
                ("delivered", deliveries),
            )
        ]

        def update(*numbers: int) -> None:
            for task, number in zip(tasks, numbers, strict=True):
                bars.update(task, completed=number)

        yield update


def _lines(console: Console, messages: int, deliveries: int) -> OnProgress:
    printed = 0

    def update(published: int, acknowledged: int, delivered: int) -> None:
        nonlocal printed
        fifths = published * _LINES // messages
        if fifths > printed or delivered == deliveries:
            printed = fifths
            console.print(
                f"published {published:,} of {messages:,}, acknowledged {acknowledged:,}, delivered {delivered:,}"
            )

    return update


def closing_table(outcome: Outcome) -> Table:
    """The result table, with one row per subscriber."""
    right = {"justify": "right", "no_wrap": True}
    table = Table(
        Column("filter", no_wrap=True),
        Column("QoS", **right),  # type: ignore[arg-type]
        Column("delivered", **right),  # type: ignore[arg-type]
        Column("order"),
        Column("duplicates", **right),  # type: ignore[arg-type]
        Column("content"),
        title="Every delivery, checked",
    )
    for verdict in outcome.verdicts:
        table.add_row(*_cells(verdict), style=None if verdict.holds else "bold red")
    return table


def _cells(verdict: SubscriptionResult) -> tuple[str, ...]:
    return (
        f"{verdict.filter} {verdict.note}".rstrip(),
        str(verdict.qos),
        f"{verdict.delivered:,} of {verdict.expected:,}",
        f"{verdict.late:,} late" if verdict.late else "kept",
        f"{verdict.duplicates:,}",
        f"{verdict.wrong:,} wrong" if verdict.wrong else "intact",
    )


def latency_table(outcomes: Mapping[str, Outcome]) -> Table:
    """One row for each situation, over the deliveries to all its subscribers."""
    table = Table(
        Column("situation"),
        Column("p50 ms", justify="right", no_wrap=True),
        Column("p99 ms", justify="right", no_wrap=True),
        title="From publish to delivery",
    )
    for situation, outcome in outcomes.items():
        table.add_row(situation, *(f"{1000 * outcome.latency(quantile):,.1f}" for quantile in (0.5, 0.99)))
    return table


def pause_line(outcome: Outcome) -> str:
    """What the kill of a gateway cost; empty if there was none."""
    if outcome.pauses is None:
        return ""
    own, others = outcome.pauses
    return (
        f"After the kill, deliveries paused for {own:.1f} s at that gateway's client,"
        f" and for up to {others:.1f} s at the other subscribers."
    )


def closing_line(outcome: Outcome) -> str:
    """The result in one line."""
    if outcome.holds:
        return (
            f"All checks passed: {outcome.published:,} messages published and acknowledged, {outcome.deliveries:,}"
            f" deliveries in {outcome.seconds:.0f} s, each once, in order and intact."
        )
    failed = sum(not verdict.holds for verdict in outcome.verdicts)
    missing = sum(verdict.missing for verdict in outcome.verdicts)
    return (
        f"Checks FAILED: {outcome.acknowledged:,} of {outcome.published:,} messages were acknowledged,"
        f" {missing:,} deliveries are missing, and {failed} of {len(outcome.verdicts)} subscribers failed."
    )
