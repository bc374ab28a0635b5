"""Follows the reports that tasks write when a hook fails, for the driver's log, metrics and status."""

import logging
import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from routing.hooks.configuration import DROP, HooksConfiguration
from routing.report_log import ReportLog
from sluicemq.contracts import hook_failure_record
from sluicemq.contracts.drop_record import HOOK_FAILURE, Drop
from sluicemq.contracts.hook_failure_record import HookFailure
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import HookState
from sluicemq.kafka_io import Kafka
from sluicemq.telemetry.escaping import printable
from sluicemq.telemetry.health import Failure

WARNING_SECONDS = 300.0
"""How long status shows a hook's last failure."""
_LOG_INTERVAL = 10.0  # seconds between the lines about one hook
_TOPIC_CHARACTERS = 200
_DEFINITION_CHARACTERS = 500  # the status record repeats them every few seconds

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class _Tally:
    last: HookFailure
    count: int
    at: float

    def __str__(self) -> str:
        return self.describe(_shown(self.last.topic))

    def describe(self, message: str) -> str:
        last = self.last
        return (
            f"{printable(last.hook)} failed with {printable(last.error)} on {message}"
            f" (partition {last.partition}, offset {last.offset}; {self.count} in all)"
        )


class FailureTally(Collector):
    """Each hook's failures since this router started. One thread adds them; any may read."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._tallies: dict[str, _Tally] = {}
        self._highest: dict[tuple[str, int], int] = {}
        self._logged: dict[str, _Tally] = {}

    def add(self, failure: HookFailure) -> None:
        """Count a failure, unless an earlier generation has reported it."""
        source = failure.hook, failure.partition
        if failure.offset > self._highest.get(source, -1):
            self._highest[source] = failure.offset
            before = self._tallies.get(failure.hook)
            self._tallies[failure.hook] = _Tally(failure, before.count + 1 if before else 1, self._clock())

    def log(self, interval: float = _LOG_INTERVAL) -> None:
        """Log each hook's last failure, unless that hook was logged within the interval."""
        now = self._clock()
        for hook, tally in self._tallies.items():
            logged = self._logged.get(hook) or replace(tally, count=0, at=-math.inf)
            if tally.count > logged.count and now - logged.at >= interval:
                _log.warning("The hook %s", tally)
                self._logged[hook] = replace(tally, at=now)

    def failure(self) -> Failure | None:
        """The hooks that have failed recently; a `telemetry.health.Check`. Viewers see it, so it names no topic."""
        oldest = self._clock() - WARNING_SECONDS
        recent = [tally.describe("a message") for tally in self._tallies.copy().values() if tally.at > oldest]
        return Failure("; ".join(recent)) if recent else None

    def states(self, configuration: HooksConfiguration) -> tuple[HookState, ...]:
        """The hooks in their order, with their failures."""
        hooks = [
            HookState(step.name, step.sql.text if step.sql else str(step.function), step.on_error == DROP)
            for step in configuration.transformations
        ]
        hooks += [
            HookState(rule.title, rule.sql.text, False, rule.kafka_topic) for rule in configuration.rules
        ]
        return tuple(map(self._with_failures, hooks))

    def _with_failures(self, hook: HookState) -> HookState:
        hook = replace(hook, definition=hook.definition.strip()[:_DEFINITION_CHARACTERS])
        if (tally := self._tallies.get(hook.name)) is None:
            return hook
        topic = tally.last.topic[:_TOPIC_CHARACTERS]
        return replace(hook, failures=tally.count, last_error=tally.last.error, last_error_topic=topic)

    def collect(self) -> Iterator[Metric]:
        """Two series for each hook that has failed."""
        counts = CounterMetricFamily(
            "sluicemq_router_hook_failures", "Messages on which a hook has failed.", labels=["hook"]
        )
        offsets = GaugeMetricFamily(
            "sluicemq_router_hook_last_failure_offset",
            "Offset of the last message on which a hook has failed.",
            labels=["hook", "topic", "partition"],
        )
        for hook, tally in self._tallies.copy().items():
            counts.add_metric([hook], tally.count)
            offsets.add_metric([hook, _shown(tally.last.topic), str(tally.last.partition)], tally.last.offset)
        yield counts
        yield offsets


class FailureLog:
    """`tbmq.sys.hook.failures`."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self.tally = FailureTally()
        self.reports = ReportLog(kafka, topics.of_hook_failures())

    @contextmanager
    def following(self, is_routing: Callable[[], bool], dropped: Callable[[Drop], None]) -> Iterator[None]:
        """Read new reports during the block, and pass on those of lost messages. A standby skips them."""

        def take(value: bytes | None) -> None:
            failure = hook_failure_record.decode(value)
            self.tally.add(failure)
            if failure.is_dropped:
                dropped(Drop(HOOK_FAILURE, failure.partition, failure.offset))

        try:
            with self.reports.following(take, is_routing, self.tally.log):
                yield
        finally:
            self.tally.log(interval=0)


def _shown(topic: str) -> str:
    return printable(topic if len(topic) <= _TOPIC_CHARACTERS else f"{topic[:_TOPIC_CHARACTERS]}…")
