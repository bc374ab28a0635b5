"""The writer of `mqtt_messages`. Rows pass through Python; publishing.py does the same natively."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from pyspark.sql import Row
from pyspark.sql.datasource import DataSourceStreamWriter, DataSourceWriter, WriterCommitMessage

from sluicemq.columns.published import HIGHEST, REJECTION
from sluicemq.contracts.delayed_record import parse_delayed
from sluicemq.contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS, MessageProperties, property_headers
from sluicemq.formats import headers as h
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.formats.system_topics import SYSTEM_PREFIX
from sluicemq.formats.topics import DELAYED_PREFIX, EXCLUSIVE_PREFIX, MAX_TOPIC_BYTES, validate_topic
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.producing import produce_blocking

_PRODUCER = {"message.timeout.ms": 120_000, "message.max.bytes": LARGEST_RECORD_BYTES, "linger.ms": 5}


@dataclass
class _InboxWriter:
    kafka: Kafka
    inbox: str
    columns: Mapping[str, str]
    """The DataFrame's spelling of each published column."""
    max_bytes: int
    qos: int
    retain: bool

    def write(self, iterator: Iterator[Row]) -> WriterCommitMessage:
        """Publish one task's rows, and wait until Kafka has them."""
        producer = new_producer(self.kafka, _PRODUCER)
        errors = list[KafkaError]()

        def delivered(error: KafkaError | None, _record: object) -> None:
            if error is not None:
                errors.append(error)

        try:
            for row in iterator:
                key, value, headers = self._encode({name: row[given] for name, given in self.columns.items()})
                produce_blocking(producer, self.inbox, value, key, headers=headers, on_delivery=delivered)
                producer.poll(0)
                if errors:
                    break
            else:
                producer.flush()
        finally:
            producer.purge(blocking=False)  # after a failure, nothing may arrive behind the retry's records
        if errors:
            raise KafkaException(errors[0])
        return WriterCommitMessage()

    def _encode(self, row: Mapping[str, Any]) -> tuple[bytes, bytes, h.Headers]:
        topic = row["topic"] or ""
        payload = _as_bytes(row["payload"]) or b""
        try:
            _check_topic(topic)
            for name, highest in HIGHEST.items():
                if not 0 <= (row.get(name) or 0) <= highest:
                    raise ValueError(f"{name} is {row[name]}; use 0 to {highest}")
            qos = self.qos if row.get("qos") is None else row["qos"]
            retain = self.retain if row.get("retain") is None else row["retain"]
            headers = [QOS_HEADERS[qos], RETAIN_HEADERS[retain], *property_headers(_properties(row))]
            size = (
                len(topic.encode())
                + len(payload)
                + sum(len(name) + len(value) for name, value in headers[2:])
            )
            if size > self.max_bytes:
                raise ValueError(f"it has {size} bytes, and the packet limit is {self.max_bytes}")
        except ValueError as error:
            raise ValueError(f"{REJECTION}{topic[:200]!r}: {error}") from None
        return topic.encode(), payload, headers


class BatchInboxWriter(_InboxWriter, DataSourceWriter):
    """For `DataFrame.write`."""


class StreamInboxWriter(_InboxWriter, DataSourceStreamWriter):
    """For `DataFrame.writeStream`."""


def _check_topic(topic: str) -> None:
    validate_topic(topic)
    if topic.startswith(DELAYED_PREFIX):
        parse_delayed(topic)
    elif topic.startswith((SYSTEM_PREFIX, EXCLUSIVE_PREFIX)):
        raise ValueError("the topic is reserved")


def _properties(row: Mapping[str, Any]) -> MessageProperties:
    given = row.get("user_properties") or ()
    pairs = [
        (_text(name, "a user property"), _text(value, "a user property")) for name, value in _items(given)
    ]
    content_type = row.get("content_type")
    response_topic = row.get("response_topic")
    if response_topic is not None:
        try:
            validate_topic(response_topic)
        except ValueError as error:
            raise ValueError(f"response_topic is invalid: {error}") from None
    correlation_data = _as_bytes(row.get("correlation_data"))
    if len(correlation_data or b"") > MAX_TOPIC_BYTES:
        raise ValueError(f"correlation_data must have at most {MAX_TOPIC_BYTES} bytes")
    return MessageProperties(
        message_expiry=row.get("message_expiry"),
        payload_format=row.get("payload_format"),
        content_type=content_type and _text(content_type, "content_type"),
        response_topic=response_topic,
        correlation_data=correlation_data,
        user_properties=pairs,
    )


def _items(pairs: Any) -> Iterator[Any]:
    return iter(pairs.items() if isinstance(pairs, Mapping) else pairs)


def _text(value: object, what: str) -> str:
    if value is None or "\0" in (text := str(value)) or len(text.encode()) > MAX_TOPIC_BYTES:
        raise ValueError(f"{what} must be text of at most {MAX_TOPIC_BYTES} bytes of UTF-8, without U+0000")
    return text


def _as_bytes(value: str | bytes | bytearray | None) -> bytes | None:
    if value is None:
        return None
    return value.encode() if isinstance(value, str) else bytes(value)
