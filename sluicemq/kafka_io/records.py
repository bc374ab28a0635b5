"""Typed accessors for a consumed record; confluent-kafka's own types allow values that never occur."""

from confluent_kafka import Message

from sluicemq.contracts.record_sizes import record_bytes


def record_headers(message: Message) -> list[tuple[str, bytes | None]]:
    """The record's headers."""
    return message.headers() or []  # type: ignore[return-value] # `cast` would cost a call per record


def position_of(message: Message) -> tuple[int, int]:
    """The record's partition and offset."""
    return message.partition(), message.offset()  # type: ignore[return-value]


def size_of(message: Message) -> int:
    """The record's bytes. Topics, properties and wills are in keys and headers, so the value alone bounds nothing."""
    return record_bytes(message.key() or b"", message.value(), record_headers(message))
