"""Appends records to `tbmq.msg.retained`, in the order of the calls."""

from __future__ import annotations

from collections.abc import Callable

from contracts import retained_record
from contracts.retained_record import RetainedRecord
from kafkaio import KafkaError
from kafkaio.appender import Appender
from sluicemq.formats.headers import Headers

Done = Callable[[KafkaError | None], None]


class RetainedWriter:
    """Writes retained publishes and repairs outside transactions."""

    def __init__(
        self, topic: str, appender: Appender, subscriptions_read: Callable[[], dict[int, int]]
    ) -> None:
        """`subscriptions_read` returns this coordinator's positions in the subscription log."""
        self._topic = topic
        self._appender = appender
        self._read = subscriptions_read

    def read_header(self) -> tuple[str, bytes]:
        """The `subscriptions-read` header for a publish that is appended now."""
        return retained_record.subscriptions_header(self._read())

    def append(
        self, topic: str, payload: bytes, headers: Headers, partition: int, offset: int, done: Done
    ) -> None:
        """Append the record of a publish that Kafka has; an empty payload deletes.

        Args:
            topic: The topic name.
            payload: The payload.
            headers: Of the publish, then `read_header`'s.
            partition: Of the publish in `tbmq.msg.all`.
            offset: Its offset there.
            done: Called once Kafka has it, or with its rejection.
        """
        if offset < 0:  # a deduplicated retry has no offset, so it cannot be ordered
            done(KafkaError(KafkaError.UNKNOWN))
            return
        # An empty payload removes, and is not kept itself [MQTT-3.3.1-6], [MQTT-3.3.1-7].
        whole = [*headers, retained_record.id_header(partition, offset)]
        self._appender.enqueue(
            self._topic, payload or None, topic.encode(), whole, lambda error, _: done(error)
        )

    def append_again(self, record: RetainedRecord, done: Done) -> None:
        """Append a decoded record."""
        *headers, _ = retained_record.encode_headers(record)
        payload = record.record.payload
        self.append(record.topic, payload, headers, record.partition, record.offset, done)
