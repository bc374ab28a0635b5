"""What the worker and the Spark job report of each integration: a state record, metrics and a health check."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from contracts.state_record import FailingCheck, IntegrationState
from contracts.wall_clock import epoch_ms
from telemetry.escaping import printable
from telemetry.health import Failure
from telemetry.version import installed_version

STATES = STARTING, STANDBY, RUNNING, RETRYING, STOPPED = (
    "starting",
    "standby",
    "running",
    "retrying",
    "stopped",
)
_MAX_ERROR_LENGTH = 500
_LABELS = ("integration", "kind")

log = logging.getLogger(__name__)


@dataclass
class IntegrationStats:
    """One integration in one process. One thread changes it; any may read it. See `IntegrationState` for the fields."""

    name: str
    kind: str
    target: str
    role: str = STARTING
    """Its state while nothing fails."""
    backlog: int | None = None
    forwarded: int = 0
    dead_letters: int = 0
    dropped: int = 0
    errors: int = 0
    last_error: str | None = None
    last_error_at_ms: int | None = None
    has_stopped: bool = False
    """Any thread may set it. It overrides what a thread that was left behind still reports."""
    _failing: dict[str, FailingCheck] = field(default_factory=dict)
    _started_at_ms: int = field(default_factory=epoch_ms)

    @property
    def state(self) -> str:
        """One of `STATES`."""
        if self.has_stopped:
            return STOPPED
        return RETRYING if self._failing else self.role

    def note(self, error: str) -> str:
        """Record an error, which must contain no secret, and return it as shown. A repeat is not logged."""
        error = printable(error)[:_MAX_ERROR_LENGTH]
        if error != self.last_error:
            log.warning("Integration %s: %s", self.name, error)
        self.errors += 1
        self.last_error, self.last_error_at_ms = error, epoch_ms()
        return error

    def failed(self, part: str, error: str) -> None:
        """Record an error that makes messages wait, until this part has `recovered`."""
        since_ms = earlier.since_ms if (earlier := self._failing.get(part)) else epoch_ms()
        self._failing = self._failing | {part: FailingCheck(part, self.note(error), since_ms)}

    def recovered(self, part: str) -> None:
        """End a part's failure, if it has one."""
        if part in self._failing:
            self._failing = {name: check for name, check in self._failing.items() if name != part}

    def check(self) -> Failure | None:
        """The health check. A failure leaves the process ready, since a restart would not repair it."""
        first = next(iter(self._failing.values()), None)
        return Failure(first.reason, first.since_ms / 1_000, is_degraded=True) if first else None

    def record(self, worker: str, interval_seconds: float) -> IntegrationState:
        """The state record as of now."""
        return IntegrationState(
            name=self.name,
            worker=worker,
            kind=self.kind,
            at_ms=epoch_ms(),
            interval_s=interval_seconds,
            started_at_ms=self._started_at_ms,
            state=self.state,
            version=installed_version(),
            target=self.target,
            backlog=self.backlog,
            forwarded=self.forwarded,
            dead_letters=self.dead_letters,
            dropped=self.dropped,
            last_error=self.last_error,
            last_error_at_ms=self.last_error_at_ms,
            failing=() if self.has_stopped else tuple(self._failing.values()),
        )


class IntegrationCollector(Collector):
    """Exports `sluicemq_integration_*`."""

    def __init__(self, integrations: Sequence[IntegrationStats]) -> None:
        self._integrations = integrations

    def collect(self) -> Iterable[Metric]:
        """Read the current values."""
        states = _gauge("state", "1 for the integration's current state.", "state")
        backlog = _gauge("backlog_messages", "Messages that wait; an upper bound.")
        error_at = _gauge("last_error_timestamp_seconds", "When the last error occurred.")
        messages = CounterMetricFamily(
            "sluicemq_integration_messages", "Finished messages, by outcome.", labels=[*_LABELS, "outcome"]
        )
        errors = CounterMetricFamily("sluicemq_integration_errors", "Failed attempts.", labels=_LABELS)
        for one in self._integrations:
            labels = [one.name, one.kind]
            for state in STATES:
                states.add_metric([*labels, state], state == one.state)
            if (waiting := one.backlog) is not None:
                backlog.add_metric(labels, waiting)
            error_at.add_metric(labels, (one.last_error_at_ms or 0) / 1_000)
            messages.add_metric([*labels, "forwarded"], one.forwarded)
            messages.add_metric([*labels, "dead_letter"], one.dead_letters)
            messages.add_metric([*labels, "dropped"], one.dropped)
            errors.add_metric(labels, one.errors)
        return [states, backlog, error_at, messages, errors]


def _gauge(name: str, help: str, *labels: str) -> GaugeMetricFamily:
    return GaugeMetricFamily(f"sluicemq_integration_{name}", help, labels=[*_LABELS, *labels])
