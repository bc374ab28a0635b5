"""A message as JSON, for webhooks and dead letters."""

from __future__ import annotations

import secrets

import msgspec

from contracts.integration_session import id_and_time
from contracts.wall_clock import epoch_ms
from edge.integrations.receiver import Message


class Document(msgspec.Struct, omit_defaults=True):
    """docs/integrations.md describes the fields. Bytes are written in Base64."""

    id: str
    time: int
    topic: str
    qos: int
    retain: bool
    payload: str | None = None
    payload_base64: bytes | None = None
    content_type: str | None = None
    response_topic: str | None = None
    correlation_data_base64: bytes | None = None
    user_properties: tuple[tuple[str, str], ...] | None = None
    error: str | None = None


def document_of(message: Message) -> Document:
    """A message without a position gets a new id and the current time."""
    packet, properties = message.packet, message.packet.properties
    id, time = id_and_time(message.position) if message.position else (secrets.token_hex(12), epoch_ms())
    document = Document(
        id,
        time,
        packet.topic,
        packet.qos,
        packet.retain,
        content_type=properties.content_type,
        response_topic=properties.response_topic,
        correlation_data_base64=properties.correlation_data,
        user_properties=properties.user_properties or None,
    )
    try:
        document.payload = packet.payload.decode()
    except UnicodeDecodeError:
        document.payload_base64 = packet.payload
    return document
