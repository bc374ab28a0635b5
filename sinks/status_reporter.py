"""Publishes a sink's health to `tbmq.sys.state`, for `sluicemq status`, the console and `sluicemq up`.

It starts before Spark does, so a sink that crashes at startup is reported too.
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache

from sinks.observed import Watched
from sluicemq.contracts import state_record
from sluicemq.contracts.state_record import POSITION_CHECK, FailingCheck, SinkState
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.clients import new_best_effort_producer
from sluicemq.kafka_io.failure_history import FailureHistory, Report
from sluicemq.kafka_io.state_reporter import INTERVAL_SECONDS, StateReporter
from sluicemq.telemetry.growth import Growth
from sluicemq.telemetry.health import Health
from sluicemq.telemetry.version import installed_version

GRACE_MS = 15_000
"""How long a check may fail unreported: longer than a leader election. A failed batch is reported at once."""
STARTUP_MS = 90_000
"""How long a sink may take to start its first query."""
_ROUND_TRIPS = 20  # a start or a check connects, and makes several queries
_FLUSH_SECONDS = 3.0
_URL_LOGIN = re.compile(r"(?<=://)\S+@")

_shared_producer = lru_cache(maxsize=1)(new_best_effort_producer)  # one for all sinks of a process


class StatusReporter:
    """Reports from its own thread, from construction until `close`."""

    def __init__(self, kafka: Kafka, topic: str, name: str, queue_limit: int | None = None) -> None:
        self._round_trip = round_trip(kafka)
        self._state = SinkState(
            name,
            0,
            INTERVAL_SECONDS,
            epoch_ms(),
            "starting",
            installed_version(),
            queue_limit=queue_limit,
        )
        self._sink: Watched | None = None
        self._health = Health()
        self._drops = Growth()
        self._exit: list[FailingCheck] = []
        self._history = FailureHistory()

        def is_predecessor(report: Report) -> bool:
            is_same_sink = isinstance(report, SinkState) and report.name == name
            return is_same_sink and report.started_at_ms != self._state.started_at_ms

        producer = _shared_producer(kafka)
        self._reporter = StateReporter(
            name,
            topic,
            lambda: producer,
            self._records,
            prepare=lambda: self._history.load(kafka, topic, is_predecessor),
        )
        self._reporter.start()

    def watch(self, sink: Watched) -> None:
        """Include this sink's checks from now on. Call it before the sink runs."""
        sink.supervisor.progress.history = self._history
        self._sink = sink
        self._health = Health.of(sink.checks)

    def started(self) -> None:
        """Report that the first query runs."""
        self._state = replace(self._state, state="running")
        self._reporter.write(*self._record(self._batch_failure()))  # at once: a script may run `status` next

    def close(self, failure: str | None) -> None:
        """Report a clean stop, or why the sink exits."""
        if failure and not self._batch_failure():  # which has been counted
            self._history.failed(failure)
        self._exit = [FailingCheck("query", failure, epoch_ms())] if failure else []
        self._state = replace(self._state, state="failed" if failure else "stopped")
        self._reporter.stop(self._round_trip.limit(_FLUSH_SECONDS))

    def _records(self) -> Iterator[tuple[bytes, bytes]]:
        if self._state.state in ("failed", "stopped"):
            yield self._record(self._exit)
        elif failing := self._batch_failure():
            yield self._record(failing)
        elif self._state.state == "running":
            checks = state_record.failing_checks(self._health.failing())
            yield self._record([check for check in checks if self._has_lasted(check.since_ms, GRACE_MS)])
        # A normal startup is not reported: in a crash loop, that would overwrite the last failure.
        elif self._has_lasted(self._state.started_at_ms, STARTUP_MS):
            yield self._record(
                [FailingCheck("query", "it has not started; see its log", self._state.started_at_ms)]
            )

    def _has_lasted(self, since_ms: int, limit_ms: int) -> bool:
        return epoch_ms() - since_ms >= 1_000 * self._round_trip.limit(limit_ms / 1_000, _ROUND_TRIPS)

    def _batch_failure(self) -> list[FailingCheck]:
        failure = self._sink.supervisor.progress.failure if self._sink else None
        return [FailingCheck("query", failure.reason, round(1_000 * (failure.since or 0)))] if failure else []

    def _position_failure(self) -> list[FailingCheck]:
        if self._sink is None or self._state.state == "stopped":
            return []
        supervisor = self._sink.supervisor
        place = self._history.describe_position(supervisor.topic, supervisor.progress.starts)
        return [FailingCheck(POSITION_CHECK, place, self._state.started_at_ms)] if place else []

    def _record(self, failing: list[FailingCheck]) -> tuple[bytes, bytes]:
        dropped = self._sink.supervisor.progress.dropped if self._sink else {}
        failing = failing + self._position_failure()
        last_failure = self._exit[0].reason if self._exit else self._history.last
        state = replace(
            self._state,
            at_ms=epoch_ms(),
            restarts=self._history.earlier_restarts + (self._sink.supervisor.restarts if self._sink else 0),
            failures_in_a_row=self._history.in_a_row,
            store_id=self._sink.supervisor.store_id if self._sink else None,
            dropped={reason: count for reason, count in dropped.items() if count},
            dropped_per_s=self._drops.per_second(sum(dropped.values())),
            most_dropped=self._sink.supervisor.progress.ranking.top() if self._sink else (),
            # Reasons quote libraries, which quote URLs; every user of the console can read them.
            failing=tuple(replace(check, reason=_URL_LOGIN.sub("***@", check.reason)) for check in failing),
            last_failure=last_failure and _URL_LOGIN.sub("***@", last_failure),
        )
        return state_record.encode(state)
