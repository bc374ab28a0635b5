"""Writes a dispatcher's decisions without a transaction. Nothing fences them, so they must be repeatable."""

from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from coordinator.shares.dispatch import Deliver
from coordinator.shares.partition import DispatchedPartition
from coordinator.shares.writing import Decided, Records
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException, Message, Producer
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.producing import OnDelivery
from sluicemq.kafka_io.transactions import RecordWriter

_CONNECT = 1.0  # seconds; if Kafka is slower, the first append waits instead
_SETTINGS = {
    "message.max.bytes": LARGEST_RECORD_BYTES,  # `RecordWriter` checks each topic's own limit
    "linger.ms": 20,  # a flush sends at once; until then, records gather in one request
}


class Queued(NamedTuple):
    """A delivery into a session, and its offset in the persisted log."""

    source: DispatchedPartition
    write: Deliver
    offset: int | None
    """Unknown (None or negative) if a retry found the record already written."""


@dataclass
class Appended:
    """Collects the delivery reports of one batch."""

    queued: list[Queued] = field(default_factory=list)
    dropped: list[str] = field(default_factory=list)
    """The group of each delivery for an unavailable downlink."""
    error: KafkaError | None = None

    def reported(self, error: KafkaError | None, _record: Message) -> None:
        """The callback of any message."""
        if error is not None:
            self.error = error

    def on_queued(self, source: DispatchedPartition, write: Deliver) -> OnDelivery:
        """The callback of a delivery into a session."""
        return partial(self._queued, source, write)

    def _queued(
        self, source: DispatchedPartition, write: Deliver, error: KafkaError | None, record: Message
    ) -> None:
        if error is None:
            self.queued.append(Queued(source, write, record.offset()))
        else:
            self.error = error


class Appends:
    """It has its own producer, which is dropped with its queue after a failure."""

    def __init__(self, kafka: Kafka, records: Records) -> None:
        self._kafka = kafka
        self._records = records
        self._producer: Producer | None = None

    def connect(self) -> Producer:
        """Connect, unless it has. Without the lookup, librdkafka would hold the first records for a second."""
        if self._producer is None:
            self._producer = new_producer(self._kafka, _SETTINGS)
            with suppress(KafkaException):
                for topic in (self._records.topics.persisted, self._records.topics.session_requests):
                    self._producer.list_topics(topic, timeout=_CONNECT)
        return self._producer

    def append(self, decided: Decided) -> Appended:
        """Write the decisions, and wait until they are durable.

        Raises:
            KafkaException, KafkaNotReadyError: Any of them may have been written; reload the partitions.
        """
        appended = Appended()
        if not any(writes for _, writes in decided):
            return appended
        downlinks = self._records.downlinks(decided)
        writer = RecordWriter(self.connect(), self._kafka)
        try:
            appended.dropped = self._records.write(
                writer, decided, downlinks, appended.reported, appended.on_queued
            )
            writer.flush()
            if appended.error is not None:
                raise KafkaException(appended.error)
        except BaseException:
            self.close()
            raise
        return appended

    def close(self) -> None:
        """Disconnect, dropping what is not durable."""
        if self._producer is not None:
            self._producer.purge(blocking=False)
            self._producer = None
