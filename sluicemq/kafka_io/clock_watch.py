"""Keeps `sluicemq.contracts.wall_clock` at the time of Kafka's brokers, so that one wrong clock expires nothing early.

Between comparisons the time advances with the uptime, so a step of the machine's clock counts only once Kafka has
confirmed it. Only the first comparison makes anybody wait (I17).
"""

import logging
import threading
import time
from collections.abc import Sequence

from confluent_kafka import KafkaException

from sluicemq.contracts import wall_clock
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import ClockConflictError, KafkaIOError
from sluicemq.kafka_io.broker_clocks import BrokerClocks, Reading
from sluicemq.kafka_io.clock_vote import CLOSE_MS, TOLERANCE_MS, confirmed_clock
from sluicemq.kafka_io.topics import create_topics, partition_count
from sluicemq.telemetry.health import Failure

log = logging.getLogger(__name__)

_TICK = 0.5  # seconds between looks for a step
_INTERVAL, _RETRY = 60.0, 10.0  # seconds after a comparison that has confirmed a clock, and after any other
_CONFLICT_MS = 600_000  # more than a clock drifts, and less than a wrong time zone


class ClockWatch:
    """One for each process. Call `check`, `start` or both."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topic = topics.of_clock()
        self._brokers = BrokerClocks(kafka, topics.clock)
        self._used_ms = self._machine_ms = _machine_clock()
        self._due_at = 0.0
        self._differences: dict[str, int] = {}
        self._is_unanswered = False
        self._stopping = threading.Event()

    def create_topic(self) -> None:
        """Add the topic to a cluster that lacks it, if Kafka permits. Blocks."""
        try:
            create_topics(self._kafka, [self._topic])
            partition_count(self._kafka, self._topic.name)  # waits until it appears
        except KafkaIOError as error:
            log.warning("%s", error)

    def check(self) -> None:
        """Compare once, before anything is dated or expired. Blocks.

        Raises:
            ClockConflictError: Kafka's clock is far from this machine's, and no other tells which is right.
        """
        wall_clock.set_booted_at(self._used_ms)
        readings, is_confirmed = self._compare()
        offsets = [reading.ahead_of(self._used_ms) for reading in readings]
        if not is_confirmed and offsets and min(map(abs, offsets)) > _CONFLICT_MS:
            raise ClockConflictError(
                f"The clock of Kafka broker {readings[0].broker} is {_difference(offsets[0])} this machine's, so "
                "sessions and messages could expire early. Correct the wrong one, for example with NTP."
            )

    def start(self) -> None:
        """Compare in a thread: regularly, and after each step of the machine's clock."""
        wall_clock.set_booted_at(self._used_ms)
        threading.Thread(target=self._run, name="clock-watch", daemon=True).start()

    def stop(self) -> None:
        """End the thread, without waiting for its request."""
        self._stopping.set()

    def failure(self) -> Failure | None:
        """The clocks that differ. The process stays ready: all nodes see the same wrong broker."""
        if not (differences := self._differences):
            return None
        listed = (
            f"the clock of {who} is {_difference(ms)} the time in use" for who, ms in differences.items()
        )
        return Failure("; ".join(listed) + ": correct it, for example with NTP", is_degraded=True)

    def _run(self) -> None:
        while not self._stopping.is_set():
            if time.monotonic() >= self._due_at or abs(_machine_clock() - self._machine_ms) > CLOSE_MS:
                self._compare()
            self._stopping.wait(_TICK)

    def _compare(self) -> tuple[list[Reading], bool]:
        machine_ms = _machine_clock()  # first, so that a step meanwhile is noticed
        before_ms = self._used_ms
        readings = self._read()
        confirmed_ms = self._vote(readings, machine_ms)
        if confirmed_ms is not None:
            self._used_ms = confirmed_ms
        elif abs(machine_ms - before_ms) <= CLOSE_MS:
            self._used_ms = machine_ms
        if not self._stopping.is_set():
            wall_clock.set_booted_at(self._used_ms)
        self._machine_ms = machine_ms
        self._due_at = time.monotonic() + (_RETRY if confirmed_ms is None else _INTERVAL)
        if abs(moved_ms := self._used_ms - before_ms) > TOLERANCE_MS:
            log.warning("Expiry now follows Kafka's time, which is %s the earlier one", _difference(moved_ms))
        self._report(readings)
        return readings, confirmed_ms is not None

    def _vote(self, readings: Sequence[Reading], machine_ms: int) -> int | None:
        return confirmed_clock(machine_ms, self._used_ms, readings, self._brokers.count)

    def _read(self) -> list[Reading]:
        cause = "no broker has dated a record; run `sluicemq topics check`"
        try:
            readings = self._brokers.read(
                lambda some: self._stopping.is_set() or self._vote(some, _machine_clock()) is not None
            )
        except KafkaException as error:
            readings = []
            cause = error.args[0].str()
        if not readings and not self._is_unanswered and not self._stopping.is_set():
            log.warning("Cannot compare this machine's clock with Kafka's in %s: %s", self._topic.name, cause)
        self._is_unanswered = not readings
        return readings

    def _report(self, readings: Sequence[Reading]) -> None:
        offsets = {"this machine": self._machine_ms - self._used_ms}
        offsets |= {f"Kafka broker {reading.broker}": reading.ahead_of(self._used_ms) for reading in readings}
        known = self._differences.keys()
        self._differences = {who: ms for who, ms in offsets.items() if abs(ms) > TOLERANCE_MS}
        if self._differences.keys() - known and (failure := self.failure()):
            log.warning("Clocks differ: %s", failure.reason)


def _machine_clock() -> int:
    """The time of uptime 0 by this machine's clock. It changes only when that is set."""
    while True:
        uptime_ms = wall_clock.uptime_ms()
        now_ms = wall_clock.machine_ms()
        if wall_clock.uptime_ms() - uptime_ms <= 1:  # otherwise another thread ran in between
            return now_ms - uptime_ms


def _difference(ahead_ms: int) -> str:
    return f"{abs(ahead_ms) / 1_000:,.0f} s {'ahead of' if ahead_ms > 0 else 'behind'}"
