"""How the size limits of Kafka topics follow from the largest MQTT packet.

A message takes at most the packet limit plus `ENVELOPE_BYTES`. `tbmq.msg.all` allows the packet limit plus 1 MiB, which
leaves room for in-band routes. Each later topic allows 1 MiB more, so none rejects an acknowledged message.
"""

from collections.abc import Iterable
from dataclasses import replace

from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.formats.message_topics import LARGEST_PACKET_BYTES as LARGEST_PACKET_BYTES
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES as LARGEST_RECORD_BYTES
from sluicemq.formats.message_topics import (
    MAX_PACKET_BYTES,
    MAX_PUBLISH_RECORD_BYTES,
    MAX_ROUTED_RECORD_BYTES,
)

RECORD_LIMIT, SEGMENT_LIMIT = "max.message.bytes", "segment.bytes"
"""Kafka rejects a record that exceeds either of these topic settings."""
ENVELOPE_BYTES = 256 << 10
"""What a record may add to its packet: the client id, a topic that was sent as an alias, and header names."""

FRAMING_BYTES = 128  # a batch header takes 61, and a record's own fields up to 36
_HEADER_FRAMING_BYTES = 8  # two varints
_LATE_HEADER_BYTES = 1_024  # the name of the routes header, and what the scheduler adds to a delayed message


def record_bytes(key: bytes, value: bytes | None, headers: Iterable[tuple[str, bytes | None]]) -> int:
    """An upper bound of a record's size, as Kafka counts it without compression."""
    size = FRAMING_BYTES + len(key) + len(value or b"")
    for name, data in headers:
        size += len(name.encode()) + len(data or b"") + _HEADER_FRAMING_BYTES
    return size


def room_for_routes(message_bytes: int) -> int:
    """The largest `routes` header that fits beside an accepted message, under any packet limit."""
    return (
        MAX_PUBLISH_RECORD_BYTES - min(message_bytes, MAX_PACKET_BYTES + ENVELOPE_BYTES) - _LATE_HEADER_BYTES
    )


MIN_ROUTES_ROOM = room_for_routes(LARGEST_RECORD_BYTES)
"""A `routes` header up to this size always fits."""


def packet_limit(publish_record_bytes: int) -> int:
    """The packet limit that a cluster was set up for, from `max.message.bytes` of its `tbmq.msg.all`."""
    packet_bytes = publish_record_bytes - (MAX_PUBLISH_RECORD_BYTES - MAX_PACKET_BYTES)
    return min(max(packet_bytes, MAX_PACKET_BYTES), LARGEST_PACKET_BYTES)


def required_record_bytes(topic: str, packet_bytes: int) -> int:
    """The record size that one of the broker's topics must allow; 0 if it holds no messages."""
    names = KafkaTopics(topic.partition(".")[0])
    if not topic.startswith(f"{names.prefix}.msg.") or topic == names.share_states:
        return 0
    default = (
        MAX_PUBLISH_RECORD_BYTES if topic in (names.publishes, names.delayed) else MAX_ROUTED_RECORD_BYTES
    )
    return default + max(0, packet_bytes - MAX_PACKET_BYTES)


def sized_for(topic: KafkaTopic, packet_bytes: int) -> KafkaTopic:
    """The topic with its size limits raised as far as packets of this size need."""
    if packet_bytes <= MAX_PACKET_BYTES:
        return topic
    required = required_record_bytes(topic.name, packet_bytes)
    limits = {name: topic.config.get(name, "") for name in (RECORD_LIMIT, SEGMENT_LIMIT)}
    raised = {
        name: str(required) for name, value in limits.items() if value.isdecimal() and int(value) < required
    }
    return replace(topic, config=topic.config | raised)
