"""Continuous reading of manually assigned partitions, in a thread."""

import asyncio
import itertools
import logging
import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing
from enum import Enum
from typing import Any

from confluent_kafka import Consumer, TopicPartition

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS, round_trip
from sluicemq.kafka_io.batches import Batch, poll_batch
from sluicemq.kafka_io.clients import READER_SETTINGS, new_consumer
from sluicemq.kafka_io.connection_watch import ConnectionWatch
from sluicemq.kafka_io.metadata_requests import request_leaders
from sluicemq.kafka_io.query_client import Partition

log = logging.getLogger(__name__)

_POLL = 0.05  # seconds that a change or a stop may wait; an empty poll costs about 20 µs
_FIRST_FETCH, _LONGEST_FIRST_FETCH = 10.0, 300.0  # seconds for an added partition's first answer
_SLICE = 0.03  # seconds of a generator before others run; enough for a whole batch of ordinary records
_FEW_TOPICS = 8  # more are left to librdkafka, which looks them up in one request


class Change(Enum):
    """A change to the assignment; the value names the consumer's method."""

    ADD = "incremental_assign"
    REMOVE = "incremental_unassign"
    PAUSE = "pause"
    RESUME = "resume"


class LogReader:
    """One consumer and one thread, which passes each batch to a callback.

    Outages are retried without limit. After a broker has fenced itself, librdkafka can leave a partition unfetched for
    good. So the consumer is replaced if it reaches no broker or, in a reader that reports ends, if an added partition
    yields neither a record nor its end.

    A fatal consumer error, or an exception in the callback, ends the reader,
    because continuing would skip records. It is kept in `failure` and raised in the reader's thread, where
    `threading.excepthook` sees it (I16).
    """

    def __init__(
        self,
        kafka: Kafka,
        name: str,
        take: Callable[[Batch], Iterator[None] | None],
        *,
        loop: asyncio.AbstractEventLoop | None = None,
        with_ends: bool = False,
        batch_size: int = 2_000,
        overrides: Mapping[str, Any] | None = None,
    ) -> None:
        """Prepare the reader; `start` connects.

        Args:
            kafka: The cluster.
            name: For the thread and the log.
            take: Receives each batch. With `loop`, it may be a generator that yields where others may run.
            loop: The event loop that calls `take`; by default the reader's thread does. A busy loop holds the reader
                back, so at most two batches are in memory.
            with_ends: Whether batches report the ends of partitions, which `Batch.positions` needs.
            batch_size: The most records in a batch. A gateway handles the default in about 10 ms.
            overrides: librdkafka settings.
        """
        self.failure: Exception | None = None
        """What ended the reader, if anything did."""
        self._kafka = kafka
        self._name = name
        self._take = take
        self._loop = loop
        self._batch_size = batch_size
        self._settings = {**READER_SETTINGS, "enable.partition.eof": with_ends, **(overrides or {})}
        self._changes: queue.SimpleQueue[tuple[Change, TopicPartition]] = queue.SimpleQueue()
        self._requested = self._applied = 0
        self._starts: dict[Partition, int] = {}
        self._paused: set[Partition] = set()
        """With `_starts`, the assignment, for a consumer that replaces a lost one."""
        self._unanswered: dict[Partition, float] = {}
        """When each partition that has yielded nothing yet was assigned."""
        self._first_fetch = _FIRST_FETCH
        self._round_trip = round_trip(kafka)
        self._taken = threading.Semaphore(1)
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name=f"reader-{name}", daemon=True)

    def start(self, partitions: Iterable[TopicPartition] = ()) -> None:
        """Start reading these partitions, each from its offset."""
        for partition in partitions:
            self.change(Change.ADD, partition)
        if not self._stopping.is_set():
            self._thread.start()

    def change(self, change: Change, partition: TopicPartition) -> int:
        """Request a change, always from the same thread. Returns the lowest `Batch.version` that reflects it."""
        self._changes.put((change, partition))
        self._requested += 1
        return self._requested

    def stop(self) -> None:
        """Stop and disconnect; batches not yet delivered are dropped."""
        self._stopping.set()
        self._taken.release()
        if self._thread.is_alive():
            self._thread.join()

    def _run(self) -> None:
        try:
            while not self._stopping.is_set():
                with closing(new_consumer(self._kafka, self._settings, logged=True)) as consumer:
                    self._restore(consumer)
                    self._read(consumer)
            if self.failure is not None:
                raise self.failure
        except Exception as error:
            self.failure = error
            raise

    def _restore(self, consumer: Consumer) -> None:
        if self._starts:
            consumer.incremental_assign(
                [TopicPartition(*partition, start) for partition, start in self._starts.items()]
            )
        if self._paused:
            consumer.pause([TopicPartition(*partition) for partition in self._paused])
        self._unanswered = dict.fromkeys(self._unanswered, time.monotonic())

    def _read(self, consumer: Consumer) -> None:
        """Returns when the reader stops, or the consumer has to be replaced."""
        watch = ConnectionWatch(self._kafka)
        while not self._stopping.is_set():
            self._apply_changes(consumer)
            if self._is_stuck(consumer, watch):
                self._save_positions(consumer)
                return
            batch = poll_batch(consumer, self._batch_size, _POLL)
            if batch is None:
                continue
            watch.reset()
            if self._unanswered:
                for partition in batch.positions():
                    self._unanswered.pop(partition, None)
                self._first_fetch = self._first_fetch if self._unanswered else _FIRST_FETCH
            batch.version = self._applied
            for error in batch.errors:
                log.warning("Reader %s is retrying: %s", self._name, error.str())
            if self._loop is None:
                self._take(batch)
                continue
            self._taken.acquire()
            if not self._stopping.is_set():
                self._loop.call_soon_threadsafe(self._deliver, self._steps(batch))

    def _is_stuck(self, consumer: Consumer, watch: ConnectionWatch) -> bool:
        oldest = next(iter(self._unanswered), None)
        limit = self._round_trip.limit(self._first_fetch, CONNECT_ROUND_TRIPS) if oldest else 0
        if oldest is not None and time.monotonic() - self._unanswered[oldest] > limit:
            log.warning("Reader %s gets nothing from %s partition %d; reconnecting", self._name, *oldest)
            self._first_fetch = min(2 * self._first_fetch, _LONGEST_FIRST_FETCH)
            return True
        return bool(self._starts) and watch.is_lost(consumer, next(iter(self._starts))[0])

    def _save_positions(self, consumer: Consumer) -> None:
        positions = consumer.position([TopicPartition(*partition) for partition in self._starts])
        self._starts |= {
            (position.topic, position.partition): position.offset
            for position in positions
            if position.offset >= 0
        }

    def _steps(self, batch: Batch) -> Iterator[None]:
        yield from self._take(batch) or ()

    def _deliver(self, steps: Iterator[None]) -> None:
        deadline = time.monotonic() + _SLICE
        try:
            for _ in () if self._stopping.is_set() else steps:
                if time.monotonic() > deadline:
                    asyncio.get_running_loop().call_soon(self._deliver, steps)
                    return
        except Exception as error:
            self.failure = error
            self._stopping.set()
        self._taken.release()

    def _apply_changes(self, consumer: Consumer) -> None:
        if self._changes.empty():
            return
        changes = [self._changes.get() for _ in range(self._changes.qsize())]
        for change, run in itertools.groupby(changes, key=lambda requested: requested[0]):
            getattr(consumer, change.value)([partition for _, partition in run])
        for change, target in changes:
            partition = target.topic, target.partition
            if change is not Change.RESUME:
                self._unanswered.pop(partition, None)
            if change is Change.ADD:
                self._starts[partition] = target.offset
                if self._settings["enable.partition.eof"]:
                    self._unanswered[partition] = time.monotonic()
            elif change is Change.REMOVE:
                self._starts.pop(partition, None)
            (self._paused.add if change is Change.PAUSE else self._paused.discard)(partition)
        added = {partition.topic for change, partition in changes if change is Change.ADD}
        if self._applied and len(added) <= _FEW_TOPICS:
            for topic in added:
                request_leaders(consumer, topic)
        self._applied += len(changes)
