"""One entry for each integration, from the records of all its workers; pure.

A worker's id may change with each start, so one that has ended counts only while no other runs.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from admin.cluster.states import ALIVE, UNRESPONSIVE, Seen, StateView, Workers
from sluicemq.contracts.state_record import FailingCheck, IntegrationState, integration_key
from sluicemq.telemetry.integrations import RETRYING, RUNNING, STANDBY

_KEEP_SECONDS = 600.0
"""Long enough that a worker which only restarts keeps its record."""


@dataclass(frozen=True)
class IntegrationSummary:
    """A bridge, webhook or Kafka integration. The counts begin at its worker's start."""

    name: str
    kind: str
    """`bridge`, `webhook`, `to_kafka` or `from_kafka`."""
    target: str
    state: str
    """`starting`, `running` or `retrying`; without an active worker `standby`, `stopped` or `silent`."""
    worker: str | None
    """The one that is active, or is trying to be."""
    standbys: list[str]
    seen_ms_ago: int
    started_at_ms: int
    version: str
    backlog: int | None
    """An upper bound of the messages that wait; null if unknown."""
    forwarded: int
    dead_letters: int
    dropped: int
    last_error: str | None
    last_error_at_ms: int | None
    failing: tuple[FailingCheck, ...]
    refused: tuple[FailingCheck, ...] = ()
    """The latest topics and filters that are refused, while the rest flows."""


def integrations_of(view: StateView) -> list[IntegrationSummary]:
    """All integrations that have reported, by name."""
    return [_summary(workers) for workers in view.integrations().values()]


def running_workers(workers: Workers) -> list[IntegrationState]:
    """The records of those that still report, including standbys."""
    return [state for state, seen in workers if seen.liveness == ALIVE]


def current_worker(workers: Workers) -> tuple[IntegrationState, Seen]:
    """The active worker, else a running one, else the last that reported."""

    def rank(state: IntegrationState, seen: Seen) -> tuple[float, ...]:
        if seen.liveness != ALIVE:
            return False, -seen.seconds_ago
        # A standby retries too if it has lost its gateway, but it knows no backlog.
        is_active = state.state == RUNNING or (state.state == RETRYING and state.backlog is not None)
        # A killed worker's claim stays for some seconds beside its successor's, which is newer.
        return True, is_active, state.state == RETRYING, state.state != STANDBY, -seen.seconds_ago

    return max(workers, key=lambda pair: rank(*pair))


def replaced_workers(view: StateView) -> Iterator[bytes]:
    """The keys of the records that can be deleted."""
    for workers in filter(running_workers, view.integrations().values()):
        for state, seen in workers:
            if seen.liveness != ALIVE and seen.seconds_ago > _KEEP_SECONDS:
                yield integration_key(state.name, state.worker)


def _summary(workers: Workers) -> IntegrationSummary:
    state, seen = current_worker(workers)
    is_active = seen.liveness == ALIVE and state.state != STANDBY
    return IntegrationSummary(
        name=state.name,
        kind=state.kind,
        target=state.target,
        state=UNRESPONSIVE if seen.liveness == UNRESPONSIVE else state.state,
        worker=state.worker if is_active else None,
        standbys=[worker.worker for worker in running_workers(workers) if worker.state == STANDBY],
        seen_ms_ago=round(1000 * seen.seconds_ago),
        started_at_ms=state.started_at_ms,
        version=state.version,
        backlog=state.backlog if is_active else None,  # it has grown since the last report
        forwarded=state.forwarded,
        dead_letters=state.dead_letters,
        dropped=state.dropped,
        last_error=state.last_error,
        last_error_at_ms=state.last_error_at_ms,
        failing=state.failing,
        refused=state.refused,
    )
