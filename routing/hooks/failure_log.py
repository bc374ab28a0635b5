"""Follows the reports that tasks write when a hook fails, for the driver's log, metrics and status.

They travel through Kafka, because a real-time task tells the driver nothing before it ends.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from contracts import hook_failure_record
from contracts.hook_failure_record import HookFailure
from contracts.kafka_topics import KafkaTopics
from kafkaio import Kafka, KafkaException
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.topics import create_topics
from sluicemq.formats.errors import RecordError
from sluicemq.kafka.errors import KafkaIOError
from telemetry.escaping import printable
from telemetry.health import Failure

WARNING_SECONDS = 300.0
"""How long status shows a hook's last failure."""
_POLL = 1.0  # seconds
_LOG_INTERVAL = 10.0  # seconds between the lines about one hook
_CREATE = 5.0  # seconds; the query's start waits for it
_LAST_READ = 5.0  # seconds; the router's exit waits for it
_TOPIC_CHARACTERS = 200

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class _Tally:
    last: HookFailure
    count: int
    at: float

    def __str__(self) -> str:
        last = self.last
        return (
            f"{printable(last.hook)} failed with {printable(last.error)} on {_shown(last.topic)}"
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
        """The hooks that have failed recently; a `telemetry.health.Check`."""
        oldest = self._clock() - WARNING_SECONDS
        recent = [str(tally) for tally in self._tallies.copy().values() if tally.at > oldest]
        return Failure("; ".join(recent)) if recent else None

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
    """`tbmq.sys.hook.failures`, read with the process's shared clients."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self.tally = FailureTally()
        self._kafka, self._topic = kafka, topics.of_hook_failures()
        self._position: int | None = None

    def prepare(self) -> str | None:
        """The topic that the next query reports to. None if it is unusable: hooks then fail without a report."""
        try:
            create_topics(self._kafka, [self._topic], seconds=_CREATE)
            if self._position is None:
                self._position = Offsets(self._kafka).end(self._topic.name)
        except (KafkaIOError, KafkaException) as error:
            _log.warning("Failures of hooks cannot be reported to %s: %s", self._topic.name, error)
            return None
        return self._topic.name

    @contextmanager
    def following(self, is_active: Callable[[], bool]) -> Iterator[None]:
        """Read new reports during the block. A standby skips them."""
        stopping = threading.Event()

        def follow() -> None:
            while not stopping.wait(_POLL):
                self._read(is_active(), stopping.is_set)
                self.tally.log()

        thread = threading.Thread(target=follow, name="hook-failures", daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            thread.join()
            deadline = time.monotonic() + _LAST_READ
            self._read(is_active(), lambda: time.monotonic() > deadline)
            self.tally.log(interval=0)

    def _read(self, is_active: bool, is_cancelled: Callable[[], bool]) -> None:
        if self._position is None:
            return
        topic = self._topic.name
        with suppress(KafkaIOError, KafkaException):  # the next poll continues
            end = Offsets(self._kafka, is_cancelled=is_cancelled).end(topic)
            reader = RangeReader(self._kafka, is_cancelled=is_cancelled)
            for record in reader.records(topic, 0, self._position if is_active else end, end):
                with suppress(RecordError):
                    self.tally.add(hook_failure_record.decode(record.value()))
            self._position = end


def _shown(topic: str) -> str:
    return printable(topic if len(topic) <= _TOPIC_CHARACTERS else f"{topic[:_TOPIC_CHARACTERS]}…")
