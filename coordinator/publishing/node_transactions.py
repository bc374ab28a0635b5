"""A gateway's or coordinator's transactions under its node's transactional id, and its recovery when one fails.

An owner requests a lost node's disconnects and then fences the id. The node initializes the id and then reads those
requests. So every producer is either fenced, or knows the connections for which it must not write (I5, I8).
"""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from coordinator.context import CoordinatorContext
from coordinator.fencing import node_transactional_id
from coordinator.publishing.batch_publisher import BatchPublisher
from coordinator.publishing.records import Prepared
from sluicemq.contracts import session_event
from sluicemq.contracts.link.port import Result
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaError, Message, Producer
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.producing import RecordHeaders
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import position_of
from sluicemq.kafka_io.transactions import TIMEOUT_MS, Transaction, fencing_producer, transaction

# A dead node's open transaction holds up readers until it times out, so a quick Kafka gets the shortest timeout.
_TIMEOUTS_MS = (2_000, 8_000, TIMEOUT_MS)
_ROUND_TRIPS = 20  # that must fit into the timeout; a transaction takes about four
_SETTLED = 60.0  # seconds before a timeout is shortened again
_REJECTIONS = (KafkaError.MSG_SIZE_TOO_LARGE, KafkaError.RECORD_LIST_TOO_LARGE, KafkaError.INVALID_RECORD)


class Record(NamedTuple):
    """A record other than a message. Its key selects the partition."""

    topic: str
    value: bytes | None
    key: bytes
    headers: RecordHeaders


Results = dict[int, Result]
"""By index in a batch. A missing item has not been written."""


class _Attempt:
    """The delivery reports of one transaction."""

    def __init__(self, context: CoordinatorContext, size: int) -> None:
        self.if_committed: Results = dict.fromkeys(range(size), Result())
        self.if_aborted: Results = {}
        self.witness: tuple[str, int, int] | None = None
        """The topic, partition and offset of one record, which is readable only if the transaction has committed."""
        topics = context.topics
        self._publishes = topics.publishes
        self._compacted = (topics.retained, topics.delayed)

    def delivered(self, index: int, error: KafkaError | None, record: Message) -> None:
        if error is not None:
            if error.code() in _REJECTIONS:  # it would fail every retry (I10)
                self.if_aborted[index] = Result(error.str())
        elif record.offset() is not None:
            if record.topic() == self._publishes:
                self.if_committed[index] = Result(None, *position_of(record))
            if self.witness is None or self.witness[0] in self._compacted:
                self.witness = record.topic() or "", *position_of(record)


class NodeTransactions:
    """For one thread. Methods block. Call `recover` first, and after any exception."""

    def __init__(
        self, context: CoordinatorContext, publisher: BatchPublisher, is_stopping: Callable[[], bool]
    ) -> None:
        self.superseded: set[str] = set()
        """The connections that owners had asked to disconnect by the last recovery. Never `commit` for them."""
        self._context = context
        self._publisher = publisher
        self._is_stopping = is_stopping
        self._producer: Producer | None = None
        self._in_doubt: _Attempt | None = None
        self._failures = 0
        self._timeout_ms = 0
        self._recovered_at = 0.0

    @property
    def is_outdated(self) -> bool:
        """Whether the producer's timeout no longer suits Kafka's pace; `recover` replaces it. Does not block."""
        return self._timeout_ms != self._wanted_timeout_ms()

    def commit(self, batch: Sequence[Prepared | Record]) -> Results:
        """Write a batch, whose messages precede its other records, in one transaction."""
        producer = self._producer
        self._producer = None
        assert producer is not None  # noqa: S101 - `recover` comes first
        attempt = self._in_doubt = _Attempt(self._context, len(batch))
        self._failures += 1
        with transaction(producer, self._context.kafka):
            # If an oversize message were dropped, its publisher would be acknowledged.
            opened = Transaction(producer, self._context.kafka, drops_oversize=False)
            self._publisher.write(
                opened, [write for write in batch if isinstance(write, Prepared)], attempt.delivered
            )
            for index, write in enumerate(batch):
                if isinstance(write, Record):
                    opened.produce(*write, on_delivery=partial(attempt.delivered, index))
            opened.flush()
            if attempt.witness is None:
                raise KafkaNotReadyError("Kafka reported no offset for any record")
        self._producer = producer
        self._in_doubt = None
        self._failures = 0
        return attempt.if_committed

    def recover(self) -> Results:
        """Start a new producer, which completes or aborts the last transaction. Returns that batch's results."""
        kafka = self._context.kafka
        topics = self._context.topics
        name = node_transactional_id(topics, self._context.node)
        timeout_ms = self._wanted_timeout_ms()
        self._producer = None
        producer = fencing_producer(kafka, name, timeout_ms=timeout_ms, is_cancelled=self._is_stopping)
        for topic in (topics.publishes, topics.session_requests, topics.retained):
            # Look the topic up now, so that the first message need not wait for that.
            producer.list_topics(topic, self._context.round_trip.request_seconds)
        reader = RangeReader(kafka, is_cancelled=self._is_stopping)
        self.superseded = self._read_disconnects(reader)
        results = self._outcome(reader)
        self._producer = producer
        self._in_doubt = None
        self._timeout_ms = timeout_ms
        self._recovered_at = time.monotonic()
        return results

    def note_disconnects(self) -> None:
        """Extend `superseded`. Another thread may call it."""
        found = self._read_disconnects(RangeReader(self._context.kafka, is_cancelled=self._is_stopping))
        self.superseded.update(found)

    def close(self) -> None:
        """Disconnect."""
        self._producer = None

    def _wanted_timeout_ms(self) -> int:
        """The shortest that is long enough. It also rises if transactions keep failing."""
        needed_ms = self._context.round_trip.limit(0, _ROUND_TRIPS) * 1_000
        if time.monotonic() - self._recovered_at < _SETTLED:
            needed_ms = max(needed_ms, self._timeout_ms)
        allowed = _TIMEOUTS_MS[max(self._failures - 1, 0) :]
        return next((timeout_ms for timeout_ms in allowed if timeout_ms >= needed_ms), TIMEOUT_MS)

    def _read_disconnects(self, reader: RangeReader) -> set[str]:
        topic = self._context.topics.disconnects(self._context.node)
        offsets = Offsets(self._context.kafka, committed=False, is_cancelled=self._is_stopping)
        start = offsets.starts(topic, 1)[0]
        end = offsets.end(topic)
        found = set()
        for record in reader.records(topic, 0, start, end):
            with suppress(RecordError):  # the edge reports it
                found.add(session_event.decode_disconnect(record.value()).connection)
        return found

    def _outcome(self, reader: RangeReader) -> Results:
        if (attempt := self._in_doubt) is None:
            return {}
        if attempt.witness is not None:
            topic, partition, offset = attempt.witness
            if reader.at(topic, partition, [offset]):
                return attempt.if_committed
        return attempt.if_aborted
