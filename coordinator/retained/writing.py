"""Appends repairs to `tbmq.msg.retained`, in the order of the calls."""

from collections.abc import Callable

from sluicemq.contracts import retained_record
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.kafka_io import KafkaError
from sluicemq.kafka_io.appender import Appender

Done = Callable[[KafkaError | None], None]


class RetainedWriter:
    """Writes outside transactions."""

    def __init__(self, topic: str, appender: Appender) -> None:
        self._topic = topic
        self._appender = appender

    def append_again(self, record: RetainedRecord, done: Done) -> None:
        """Calls back once Kafka has it, or with its rejection."""
        value = record.record.payload or None  # An empty payload deletes [MQTT-3.3.1-6], [MQTT-3.3.1-7].
        headers = retained_record.encode_headers(record)
        self._appender.enqueue(
            self._topic, value, record.topic.encode(), headers, lambda error, _: done(error)
        )
