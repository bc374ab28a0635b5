"""The router's position, hooks and generation numbers, and what others ask of it, in `tbmq.sys.router`."""

from contextlib import suppress

from routing.errors import CheckpointError
from routing.supervision.generations import Position
from sluicemq.contracts import typed_json
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import (
    CLAIMS,
    HOOKS_KEY,
    KEY,
    PARTITIONS,
    POSITIONS,
    REMOVALS,
    TABLE_REQUEST_KEY,
    Removal,
    TableRequest,
)
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.topics import TopicRejectedError, create_topics, partition_count
from sluicemq.kafka_io.writing import driver_writer
from sluicemq.routes.errors import RouteTableError
from sluicemq.routes.kafka import RouteLog

_MOST_HOOKS_BYTES = 900_000


class RouterLog:
    """Every method blocks, and raises `RouteTableError` if Kafka does not answer."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._log = RouteLog(kafka, topics.router)
        self._removals: dict[str, int] = {}
        self._removals_end = 0
        self._hooks: bytes | None = None
        self.table_request = TableRequest()
        """The last one that `removals` has read."""

    def create(self) -> None:
        """Create the topic if it is missing. An operator deletes it to have the whole log routed again.

        Raises:
            TopicRejectedError: Kafka does not allow it.
            CheckpointError: It has too few partitions.
        """
        try:
            create_topics(self._kafka, [self._topics.of_router()])
            count = partition_count(self._kafka, self._log.topic)
        except TopicRejectedError:
            raise
        except KafkaNotReadyError as error:
            raise RouteTableError(str(error)) from None
        if count < len(PARTITIONS):
            raise CheckpointError(
                f"{self._log.topic} needs {len(PARTITIONS)} partitions but has {count}: "
                "delete it and run `sluicemq topics create`"
            )

    def claim(self) -> int:
        """A generation number above all that any router has had."""
        offset = self._append(CLAIMS, b"")
        if offset == self._removals_end:
            self._removals_end += 1  # spares a read
        return offset + 1

    def removals(self) -> dict[str, int]:
        """`Removal.until_ms` by target topic. Reads only what is new."""
        start, end = self._log.bounds(REMOVALS)
        if start <= self._removals_end <= end:  # unless the topic was recreated
            start = self._removals_end
        for record in self._log.records(REMOVALS, start, end) if start < end else ():
            if record.key() == HOOKS_KEY:
                self._hooks = record.value()
            elif record.key() == TABLE_REQUEST_KEY:
                with suppress(RecordError):
                    self.table_request = typed_json.load(TableRequest, record.value() or b"", "a request")
            elif (key := record.key()) and (value := record.value()):
                with suppress(RecordError, UnicodeDecodeError):
                    until_ms = typed_json.load(Removal, value, "a removal").until_ms
                    # A writer whose clock is ahead must not pause the topic for longer than it meant to.
                    self._removals[key.decode()] = until_ms - max(0, record.timestamp()[1] - epoch_ms())
        self._removals_end = end
        return self._removals

    def load_hooks(self) -> bytes | None:
        """What `store_hooks` has got last, from any router."""
        self.removals()
        return self._hooks

    def store_hooks(self, value: bytes) -> None:
        """Replace the record of the hooks. One that Kafka would reject removes it instead."""
        self._append(REMOVALS, value if len(value) <= _MOST_HOOKS_BYTES else None, HOOKS_KEY)

    def load(self) -> Position | None:
        """The position that was stored last, if any.

        Raises:
            CheckpointError: The record is invalid.
        """
        start, end = self._log.bounds(POSITIONS)
        values = [record.value() for record in self._log.records(POSITIONS, max(start, end - 1), end)]
        try:
            return Position.decode(values[0]) if values and values[0] is not None else None
        except RecordError as error:
            raise CheckpointError(
                f"the last record of {self._log.topic} partition {POSITIONS} is invalid ({error}): append a copy of "
                "an earlier one, or delete the topic to route the whole log again"
            ) from None

    def store(self, position: Position | None) -> None:
        """Replace the position; None removes it. A stale write is safe: it only makes the next start replay more."""
        self._append(POSITIONS, position.encode() if position else None)

    def _append(self, partition: int, value: bytes | None, key: bytes = KEY) -> int:
        try:
            _, offset = driver_writer(self._kafka).write(self._log.topic, key, value, partition=partition)
        except KafkaException as failure:
            raise RouteTableError(f"cannot write to {self._log.topic}: {failure.args[0].str()}") from None
        return offset
