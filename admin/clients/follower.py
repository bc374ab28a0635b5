"""Reads Kafka topics into views from the beginning, and tracks lag and availability.

A background thread retries indefinitely, because the admin server may start before Kafka.
"""

import logging
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import cast

from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS, Backoff, round_trip
from sluicemq.kafka_io import Kafka, KafkaException, TopicPartition
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.reader import LogReader
from sluicemq.kafka_io.records import position_of, record_headers
from sluicemq.kafka_io.topics import partition_counts

log = logging.getLogger(__name__)

LOADING, UP, UNREACHABLE = "loading", "up", "unreachable"
"""The states of a view."""

_BATCH_SIZE = 500  # records applied per lock acquisition; blocks readers for about 10 ms
_POLL_SECONDS = 1.0  # between queries for the end offsets
_JOIN_SECONDS = 5.0  # the thread may be blocked on Kafka


@dataclass(frozen=True, slots=True)
class Entry:
    """A record of a followed topic."""

    partition: int
    offset: int
    at_ms: int
    """The record's timestamp."""
    key: bytes | None
    value: bytes | None
    headers: Sequence[tuple[str, bytes | None]]


@dataclass(frozen=True, slots=True)
class ViewStatus:
    """A view's state and progress."""

    state: str
    """`LOADING`, `UP` or `UNREACHABLE`."""
    detail: str = ""
    """A human-readable explanation; empty when up."""
    records_read: int = 0
    records_behind: int = 0
    """The total lag in offsets, up to a second old."""
    loaded_in_ms: int | None = None
    """The duration of the initial load; None until it completes."""


RecordHandler = Callable[[Entry], None]


class KafkaFollower:
    """Applies records to views under a lock that their readers must also hold."""

    def __init__(self, kafka: Kafka, views: Mapping[str, RecordHandler], lock: threading.RLock) -> None:
        """Create the follower without starting it.

        Args:
            kafka: The Kafka connection.
            views: The record handler of each topic, called in offset order within a partition.
            lock: Held while records are applied.
        """
        self._kafka = kafka
        self._views = views
        self._round_trip = round_trip(kafka)
        self._backoff = Backoff()
        self._changed = threading.Condition(lock)
        self._positions: dict[tuple[str, int], int] = {}
        self._ends: dict[tuple[str, int], int] = {}
        self._first_ends: dict[tuple[str, int], int] | None = None
        self._read = 0
        self._began_at = self._contacted_at = time.monotonic()
        self._answered_at: float | None = None
        self._kafka_error = self._reader_failure = ""
        self._loaded_in_ms: int | None = None
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="view", daemon=True)

    def start(self) -> None:
        """Start reading."""
        self._thread.start()

    def stop(self) -> None:
        """Stop reading."""
        self._stopping.set()
        if self._thread.is_alive():
            self._thread.join(_JOIN_SECONDS)

    def status(self) -> ViewStatus:
        """Return the view's state and progress."""
        with self._changed:
            behind = sum(max(0, end - self._positions.get(place, 0)) for place, end in self._ends.items())
            answered_at = self._contacted_at if self._answered_at is None else self._answered_at
            elapsed = time.monotonic() - answered_at
            # The first answer also waits for the connections.
            seconds = START_SECONDS if self._answered_at is None else self._round_trip.request_seconds
            if elapsed > self._round_trip.limit(seconds) or (self._answered_at is None and self._kafka_error):
                state = UNREACHABLE
                detail = self._kafka_error or f"Kafka at {self._kafka} has not answered for {elapsed:.0f} s"
            elif self._reader_failure:
                state = UNREACHABLE
                detail = self._reader_failure
            elif self._loaded_in_ms is None:
                state = LOADING
                detail = f"the cluster view is loading: {self._read} records read, {behind} remaining"
            else:
                state = UP
                detail = ""
            return ViewStatus(state, detail, self._read, behind, self._loaded_in_ms)

    def wait_for(self, predicate: Callable[[], bool], seconds: float) -> bool:
        """Wait for a predicate, evaluated under the lock. Return False on timeout."""
        with self._changed:
            return self._changed.wait_for(predicate, max(0.0, seconds))

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                self._follow()
            except (KafkaException, KafkaNotReadyError) as error:
                self._report(error.args[0].str() if isinstance(error, KafkaException) else str(error))
            self._stopping.wait(self._backoff.pause())

    def _report(self, reason: str) -> None:
        if reason != self._kafka_error:
            log.warning("Cannot read the cluster's state; retrying: %s", reason)
        with self._changed:
            self._kafka_error = reason
            self._changed.notify_all()

    def _follow(self) -> None:
        """Run a reader and watch the end offsets, until the reader fails or the view stops."""
        counts = partition_counts(self._kafka, self._views)
        self._contacted_at = time.monotonic()
        partitions = [(topic, number) for topic, count in counts.items() for number in range(count)]
        reader = LogReader(self._kafka, "view", self._take, with_ends=True, batch_size=_BATCH_SIZE)
        reader.start(
            TopicPartition(*partition, self._positions.get(partition, 0)) for partition in partitions
        )
        try:
            offsets = Offsets(self._kafka, is_cancelled=self._stopping.is_set)
            while not self._stopping.is_set() and reader.failure is None:
                self._note_ends(offsets.ends_of(partitions))
                if not self._reader_failure:
                    self._backoff.reset()
                self._stopping.wait(_POLL_SECONDS)
        finally:
            reader.stop()
            if reader.failure is not None:
                self._reader_failure = f"The view's reader failed and is restarting: {reader.failure}"

    def _note_ends(self, ends: dict[tuple[str, int], int]) -> None:
        with self._changed:
            self._ends = ends
            self._answered_at = time.monotonic()
            self._kafka_error = ""
            if self._first_ends is None:
                self._first_ends = ends
            self._note_loaded()
            self._changed.notify_all()

    def _take(self, batch: Batch) -> None:
        with self._changed:
            for message in batch.records:
                topic = cast(str, message.topic())
                partition, offset = position_of(message)
                self._read += 1
                entry = Entry(
                    partition, offset, message.timestamp()[1], message.key(), message.value(), record_headers(message)
                )  # fmt: skip
                try:
                    self._views[topic](entry)
                except RecordError as error:
                    log.warning("Skipping malformed record %d:%d of %s: %s", partition, offset, topic, error)
            self._positions.update(batch.positions())
            self._reader_failure = ""
            self._note_loaded()
            self._changed.notify_all()

    def _note_loaded(self) -> None:
        if self._loaded_in_ms is None and self._first_ends is not None:
            ends = self._first_ends.items()
            if all(self._positions.get(place, 0) >= end for place, end in ends):
                self._loaded_in_ms = round((time.monotonic() - self._began_at) * 1_000)
