"""What a gateway and the integration worker agree on, beyond MQTT 5."""

from __future__ import annotations

CONNECT_PROPERTY = ("sluicemq-client", "integration")
"""A CONNECT with this user property is rejected with 0x83 unless it can have an APPLICATION's queue. Without
authentication, it makes the client an APPLICATION."""
ID_PROPERTY = "sluicemq-id"
"""The last user property of each QoS 1 or 2 delivery from that queue."""
TOPIC_PREFIX = "$integrations/"
"""Exclusive subscriptions under it are always allowed, because workers elect the active one with them."""


def client_id(name: str) -> str:
    """That of an integration's persistent session."""
    return f"sluicemq-integration-{name}"


def message_id(source_partition: int, source_offset: int, queue_offset: int) -> str:
    """The value of `ID_PROPERTY`: the message's `id` header, and its offset in the client's Kafka topic."""
    return f"{source_partition}:{source_offset}:{queue_offset}"


def queue_offset(message_id: str) -> int:
    """The last part of a `message_id`."""
    return int(message_id.rpartition(":")[2])
