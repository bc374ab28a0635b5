"""A received message as JSON, for webhooks and dead letters."""

import secrets

from edge.integrations.receiver import Message
from sluicemq.contracts.dead_letter import Document
from sluicemq.contracts.integration_session import id_and_time
from sluicemq.contracts.wall_clock import epoch_ms


def document_of(message: Message) -> Document:
    """A message without a position gets a new id and the current time, once."""
    packet = message.packet
    properties = message.packet.properties
    if message.id_and_time is None:
        message.id_and_time = (
            id_and_time(message.position) if message.position else (secrets.token_hex(12), epoch_ms())
        )
    document = Document(
        *message.id_and_time,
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
