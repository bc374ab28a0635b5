"""Sink metrics and health checks."""

import contextlib
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import asdict
from typing import override

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from py4j.protocol import Py4JError  # type: ignore[import-untyped]

from sinks.supervision import Supervisor
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.log_lag import LogLag
from sluicemq.stores import StoreUnavailableError
from sluicemq.telemetry.health import Failure

PREFIX = "sluicemq_sink_"
BEHIND_SECONDS = 60.0
"""A sink is lagging once an unstored record is older than this plus two batch intervals."""
_COUNTERS = {
    "records": "Records read.",
    "messages": "Records that contained a message.",
    "repeats": "Duplicate messages skipped.",
    "unreadable": "Malformed records skipped.",
    "stored": "Rows written: messages or gateway statistics.",
    "deleted": "Stored messages deleted after acknowledgement.",
    "dropped": "Messages dropped by the per-client queue limit.",
    "discarded": "Unacknowledged messages of sessions that have ended.",
    "operations": "Commands or statements sent to the store.",
}


class SinkCollector(Collector):
    """Exports the counters and lag of every sink in the process."""

    def __init__(self, sinks: Mapping[str, tuple[Supervisor, StoreCheck]]) -> None:
        """`sinks`: by name."""
        self._sinks = sinks

    def describe(self) -> Iterable[Metric]:
        """Return nothing, so that registration does not call `collect`."""
        return []

    @override
    def collect(self) -> Iterator[Metric]:
        for name, help in _COUNTERS.items():
            yield self._counters(name, help, lambda sink, name=name: asdict(sink.progress.total)[name])  # type: ignore[misc]
        yield self._counters("batches", "Batches started.", lambda sink: sink.progress.all_batches)
        yield self._counters(
            "query_restarts", "Queries started after the first one.", lambda sink: sink.restarts
        )
        yield self._counters(
            "deleted_unread",
            "Offsets that retention deleted before they were stored.",
            lambda sink: sink.progress.deleted_unread,
        )
        expired = CounterMetricFamily(
            PREFIX + "expired",
            "Queued messages deleted because they were too old.",
            labels=["sink", "reason"],
        )
        for sink, (supervisor, _) in self._sinks.items():
            expired.add_metric([sink, "ttl"], supervisor.progress.total.past_ttl)
            expired.add_metric([sink, "message_expiry"], supervisor.progress.total.expired)
        yield expired
        lag = GaugeMetricFamily(
            PREFIX + "lag_records",
            "Partition end offset minus the stored offset, as of the last check.",
            labels=["sink", "partition"],
        )
        for sink, (_, check) in self._sinks.items():
            for partition, offsets in sorted(check.lag.items()):
                lag.add_metric([sink, str(partition)], offsets)
        yield lag

    def _counters(self, name: str, help: str, value: Callable[[Supervisor], int]) -> CounterMetricFamily:
        family = CounterMetricFamily(PREFIX + name, help, labels=["sink"])
        for sink, (supervisor, _) in self._sinks.items():
            family.add_metric([sink], value(supervisor))
        return family


class QueryCheck:
    """Whether a query runs and its batches succeed."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor

    def __call__(self) -> Failure | None:
        """Why the query makes no progress, or None."""
        if failure := self._supervisor.progress.failure:
            return failure
        query = self._supervisor.query
        with contextlib.suppress(Py4JError, ConnectionError, EOFError):
            if query is not None and query.isActive:
                return None
        return Failure("no query is running; records remain in Kafka")


class StoreCheck:
    """Whether the destination is available and keeps up with Kafka."""

    def __init__(self, supervisor: Supervisor, behind_seconds: float) -> None:
        """`behind_seconds` is the maximum age of an unstored record. Does no I/O."""
        self._supervisor = supervisor
        self._behind_seconds = behind_seconds
        self._began_at = time.time()
        self._log: LogLag | None = None
        self.lag: Mapping[int, int] = {}
        """Lag in offsets per partition, as of the last check."""

    def __call__(self) -> Failure | None:
        """Why the store is not usable, or None."""
        supervisor = self._supervisor
        if (destination := supervisor.destination) is None:
            return Failure("the destination is not connected yet", self._began_at)
        if self._log is None:
            self._log = LogLag(supervisor.kafka, supervisor.topic)
        try:
            partitions = self._log.partitions()
            stored = destination.positions(range(partitions))
            ends = self._log.ends(partitions)
            self.lag = {
                partition: max(0, end - (stored.get(partition) or 0)) for partition, end in ends.items()
            }
            behind = {partition: stored.get(partition) for partition, lag in self.lag.items() if lag}
            before_ms = round((time.time() - self._behind_seconds) * 1_000)
            oldest = self._log.oldest_missing(behind, before_ms) if behind else None
            if problem := destination.problem():
                return Failure(problem)
        except StoreUnavailableError as error:
            return Failure(f"the destination is unavailable: {error}")
        except KafkaException as error:
            return Failure(f"Kafka is unavailable: {error.args[0].str()}")
        if oldest is None:
            return None
        return Failure(
            f"the destination is behind Kafka by {time.time() - oldest / 1_000:.0f} s", oldest / 1_000
        )
