"""Converts a Kafka record to a message for the MQTT core."""

from edge.mqtt.message import OutgoingMessage
from edge.mqtt.properties import NO_PROPERTIES as _NO_PACKET_PROPERTIES
from edge.mqtt.properties import Properties
from sluicemq.contracts.publish_record import NO_PROPERTIES, MessageProperties, PublishRecord
from sluicemq.contracts.wall_clock import epoch_ms


def outgoing_message(record: PublishRecord, now: float, tag: object = None) -> OutgoingMessage:
    """Convert a record. `now` is the event loop's time; `tag` comes back with the delivery's events."""
    properties = record.properties
    if properties is NO_PROPERTIES:
        return OutgoingMessage(record.topic, record.payload, _NO_PACKET_PROPERTIES, None, tag)
    expires_at = None
    if properties.message_expiry is not None:
        # The publisher's gateway stamped it with wall-clock time; deadlines here run on the loop's clock.
        today = epoch_ms() / 1_000
        published_at = (properties.published_at_ms or 0) / 1_000 or today
        # A publisher's clock that is ahead must not extend the expiry.
        expires_at = now + min(published_at - today, 0) + properties.message_expiry
    return OutgoingMessage(record.topic, record.payload, _packet_properties(properties), expires_at, tag)


def _packet_properties(properties: MessageProperties) -> Properties:
    return _NO_PACKET_PROPERTIES.changed(
        payload_format_indicator=properties.payload_format,
        content_type=properties.content_type,
        response_topic=properties.response_topic,
        correlation_data=properties.correlation_data,
        user_properties=tuple(properties.user_properties),
    )
