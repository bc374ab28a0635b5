"""Appends records to `tbmq.msg.retained`, in the order of the calls."""

from __future__ import annotations

from collections.abc import Callable

from contracts import retained_record
from contracts.headers import Headers
from contracts.retained_record import RetainedRecord
from kafkaio import KafkaError
from kafkaio.appender import Appender

Done = Callable[[KafkaError | None], None]


class RetainedWriter:
    """Where publishes that are to be retained go after `tbmq.msg.all`, and what is to be put right."""

    def __init__(
        self, topic: str, appender: Appender, subscriptions_read: Callable[[], dict[int, int]]
    ) -> None:
        """Args: `subscriptions_read` tells how far this gateway has read the subscription log."""
        self._topic = topic
        self._appender = appender
        self._read = subscriptions_read

    def read_header(self) -> tuple[str, bytes]:
        """What a publish's retained record is to tell of the moment when the publish is appended."""
        return retained_record.subscriptions_header(self._read())

    def append(
        self, topic: str, payload: bytes, headers: Headers, partition: int, offset: int, done: Done
    ) -> None:
        """Append the record of a publish that Kafka has; an empty payload deletes.

        Args:
            topic: The topic name.
            payload: The payload.
            headers: Of the publish, then `read_header`'s.
            partition: Where the publish stands.
            offset: Where there.
            done: Called once Kafka has it, or with its refusal.
        """
        if (
            offset < 0
        ):  # It was appended twice, and which one stands is not told: it can't be compared with others.
            done(KafkaError(KafkaError.UNKNOWN))
            return
        # An empty payload removes, and is not kept itself [MQTT-3.3.1-6], [MQTT-3.3.1-7].
        whole = [*headers, retained_record.id_header(partition, offset)]
        self._appender.enqueue(
            self._topic, payload or None, topic.encode(), whole, lambda error, _: done(error)
        )

    def append_again(self, record: RetainedRecord, done: Done) -> None:
        """Append what counts of a topic behind what does not."""
        *headers, _ = retained_record.encode_headers(record)
        payload = record.record.payload
        self.append(record.topic, payload, headers, record.partition, record.offset, done)
