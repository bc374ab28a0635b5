"""Fetches from many sources, through several consumers.

librdkafka has no fetch sessions, so each fetch lists all partitions of its consumer, and Kafka visits them all.
With one consumer for a thousand uplinks, a single heartbeat would cost a thousand visits. So each gets a share (I28).
"""

import logging
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from functools import partial

from coordinator.intake.sources import Source
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, Message, TopicPartition
from sluicemq.kafka_io.batches import poll_batch
from sluicemq.kafka_io.clients import READER_SETTINGS, new_consumer
from sluicemq.kafka_io.connection_watch import ConnectionWatch

log = logging.getLogger(__name__)

_SOURCES_PER_CONSUMER = 32
_MOST_CONSUMERS = 12
"""Each has its own connections, and fetches a few MiB ahead (I24). Beyond this many, they get more sources each."""
_BACKGROUND_POLL = 0.2  # seconds, and so the longest wait of a new source
_SETTINGS = READER_SETTINGS | {"enable.partition.eof": False}

Fetched = list[tuple[Source, Message]]
_Places = dict[tuple[str | None, int | None], Source]


class _SourceConsumer:
    """A consumer and its sources.

    Its assignment changes only between polls. Otherwise nobody could tell whether a record was fetched before its
    source was rewound, or after.
    """

    def __init__(self, kafka: Kafka) -> None:
        self.sources: set[Source] = set()
        self._added: set[Source] = set()
        self._removed: set[Source] = set()
        self._places: _Places = {}
        self._kafka = kafka
        self._watch = ConnectionWatch(kafka)
        self._consumer = new_consumer(kafka, _SETTINGS, logged=True)

    def add(self, source: Source) -> None:
        self.sources.add(source)
        self._added.add(source)

    def remove(self, source: Source) -> None:
        self.sources.remove(source)
        if source in self._added:
            self._added.remove(source)
        else:
            self._removed.add(source)

    def next_poll(self, size: int, seconds: float) -> Callable[[], Fetched]:
        """Apply the changes, and return a poll for any thread. The previous one must have ended."""
        if self._removed:
            self._consumer.incremental_unassign([TopicPartition(*_place(source)) for source in self._removed])
        if self._added:
            starts = [TopicPartition(*_place(source), source.next_offset) for source in self._added]
            self._consumer.incremental_assign(starts)
        if self._added or self._removed:
            self._places = {_place(source): source for source in self.sources}
            self._added = set()
            self._removed = set()
        return partial(self._poll, size, seconds)

    def still_wanted(self, fetched: Fetched) -> Fetched:
        """A poll's result, without the sources that were removed while it ran."""
        if not self._removed:
            return fetched
        return [(source, record) for source, record in fetched if source not in self._removed]

    def is_lost(self) -> bool:
        """Whether it has reached no broker for too long. Call it after a poll without records."""
        source = next(iter(self.sources), None)
        return source is not None and self._watch.is_lost(self._consumer, source.topic)

    def close(self) -> None:
        self._consumer.close()

    def _poll(self, size: int, seconds: float) -> Fetched:
        batch = poll_batch(self._consumer, size, seconds, round_trip(self._kafka).seconds)
        if batch is None:
            return []
        self._watch.reset()
        for error in batch.errors:
            log.warning("The intake is retrying a read: %s", error.str())
        return [(self._places[record.topic(), record.partition()], record) for record in batch.records]


class SourceConsumers:
    """For one thread at a time. With several consumers, each waits for records in a thread of its own."""

    def __init__(self, kafka: Kafka, on_lost: Callable[[set[Source]], None]) -> None:
        """`on_lost` gets the sources of a consumer that had to be closed, and should add them again."""
        self._kafka = kafka
        self._on_lost = on_lost
        self._consumers = [_SourceConsumer(kafka)]
        self._consumer_of: dict[Source, _SourceConsumer] = {}
        self._polls: dict[_SourceConsumer, Future[Fetched]] = {}
        self._threads = ThreadPoolExecutor(_MOST_CONSUMERS, "intake-fetch")

    def add(self, source: Source) -> None:
        """Fetch from its `next_offset` on."""
        emptiest = min(self._consumers, key=lambda consumer: len(consumer.sources))
        if len(emptiest.sources) >= _SOURCES_PER_CONSUMER and len(self._consumers) < _MOST_CONSUMERS:
            emptiest = _SourceConsumer(self._kafka)
            self._consumers.append(emptiest)
        emptiest.add(source)
        self._consumer_of[source] = emptiest

    def remove(self, source: Source) -> None:
        """Return none of its records any more, including those that are already fetched."""
        self._consumer_of.pop(source).remove(source)

    def fetch(self, size: int, seconds: float) -> Fetched:
        """Up to `size` records of each consumer that has some. It may return none before `seconds` have passed."""
        if len(self._consumers) == 1:
            [consumer] = self._consumers
            poll = consumer.next_poll(size, seconds)
            return self._take(consumer, poll())
        for consumer in self._consumers:
            if consumer not in self._polls:
                self._polls[consumer] = self._threads.submit(consumer.next_poll(size, _BACKGROUND_POLL))
        wait(self._polls.values(), seconds, FIRST_COMPLETED)
        fetched: Fetched = []
        for consumer in [consumer for consumer, outcome in self._polls.items() if outcome.done()]:
            fetched += self._take(consumer, self._polls.pop(consumer).result())
        return fetched

    def close(self) -> None:
        """Disconnect."""
        self._threads.shutdown()
        for consumer in self._consumers:
            consumer.close()

    def _take(self, consumer: _SourceConsumer, fetched: Fetched) -> Fetched:
        if not fetched and consumer.is_lost():
            log.info("The intake reaches no broker; replacing its consumer")
            consumer.close()
            self._consumers[self._consumers.index(consumer)] = _SourceConsumer(self._kafka)
            self._on_lost(consumer.sources)
        return consumer.still_wanted(fetched)


def _place(source: Source) -> tuple[str, int]:
    return source.topic, source.partition
