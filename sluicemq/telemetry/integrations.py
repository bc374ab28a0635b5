"""What the worker and the Spark job report of each integration: a state record, metrics and a health check."""

import logging
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from sluicemq.contracts.state_record import FailingCheck, IntegrationState
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.telemetry.escaping import printable
from sluicemq.telemetry.health import Failure
from sluicemq.telemetry.version import installed_version

STATES = STARTING, STANDBY, RUNNING, RETRYING, STOPPED = (
    "starting",
    "standby",
    "running",
    "retrying",
    "stopped",
)
TOPIC, FILTER = "topic", "filter"
"""What can be refused."""
_MAX_ERROR_LENGTH, _MAX_NAME_LENGTH = 500, 200
_MOST_REFUSED = 5  # of each kind
_REFUSED_MS = 300_000  # for which one is reported; a filter is tried again sooner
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
    _refused: dict[str, tuple[FailingCheck, int]] = field(default_factory=dict)
    """With the time of the latest refusal, in that order."""
    _logged: str | None = None
    _started_at_ms: int = field(default_factory=epoch_ms)

    @property
    def state(self) -> str:
        """One of `STATES`."""
        if self.has_stopped:
            return STOPPED
        return RETRYING if self._failing else self.role

    def note(self, error: str, topic: str | None = None) -> str:
        """Record an error, which must contain no secret, and return it as shown. A repeat is not logged."""
        about = "" if topic is None else f", on a message to {topic[:_MAX_NAME_LENGTH]!r}"
        shown = printable(error[:_MAX_ERROR_LENGTH] + about)
        if error != self._logged:
            log.warning("Integration %s: %s", self.name, shown)
        self.errors += 1
        self._logged = error
        self.last_error = shown
        self.last_error_at_ms = epoch_ms()
        return shown

    def failed(self, part: str, error: str, topic: str | None = None) -> None:
        """Record an error that makes messages wait, until this part has `recovered`."""
        since_ms = earlier.since_ms if (earlier := self._failing.get(part)) else epoch_ms()
        self._failing = self._failing | {part: FailingCheck(part, self.note(error, topic), since_ms)}

    def refused(self, kind: str, name: str, reason: str) -> None:
        """Record that a `TOPIC`'s message becomes a dead letter, or that a `FILTER` is not granted."""
        subject = _subject(kind, name)
        refused = dict(self._refused)
        if kind == TOPIC:
            self.note(f"a message goes to the dead-letter topic: {reason}", name)
        else:
            self.note(f"the {subject} is refused: {reason}")
        earlier = refused.pop(subject, None)
        since_ms = earlier[0].since_ms if earlier else epoch_ms()
        refused[subject] = FailingCheck(subject, printable(reason[:_MAX_ERROR_LENGTH]), since_ms), epoch_ms()
        if len(of_kind := [subject for subject in refused if subject.startswith(kind)]) > _MOST_REFUSED:
            del refused[of_kind[0]]
        self._refused = refused

    def allowed(self, kind: str, name: str) -> None:
        """Undo `refused`."""
        self._refused = {
            subject: known for subject, known in self._refused.items() if subject != _subject(kind, name)
        }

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
            refused=tuple(
                refusal for refusal, at_ms in self._refused.values() if epoch_ms() - at_ms < _REFUSED_MS
            ),
        )


def _subject(kind: str, name: str) -> str:
    return f"{kind} {name[:_MAX_NAME_LENGTH]!r}"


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
        for integration in self._integrations:
            labels = [integration.name, integration.kind]
            for state in STATES:
                states.add_metric([*labels, state], state == integration.state)
            if (waiting := integration.backlog) is not None:
                backlog.add_metric(labels, waiting)
            error_at.add_metric(labels, (integration.last_error_at_ms or 0) / 1_000)
            messages.add_metric([*labels, "forwarded"], integration.forwarded)
            messages.add_metric([*labels, "dead_letter"], integration.dead_letters)
            messages.add_metric([*labels, "dropped"], integration.dropped)
            errors.add_metric(labels, integration.errors)
        return [states, backlog, error_at, messages, errors]


def _gauge(name: str, help: str, *labels: str) -> GaugeMetricFamily:
    return GaugeMetricFamily(f"sluicemq_integration_{name}", help, labels=[*_LABELS, *labels])
