"""Converts a PUBLISH's properties for the Kafka headers of `sluicemq.contracts.publish_record`."""

from edge.mqtt.properties import Properties
from sluicemq.contracts.publish_record import MessageProperties
from sluicemq.contracts.wall_clock import epoch_ms


def message_properties(properties: Properties) -> MessageProperties:
    """The properties that are forwarded to subscribers. The expiry interval starts now."""
    expiry = properties.message_expiry_interval
    return MessageProperties(
        message_expiry=expiry,
        published_at_ms=None if expiry is None else epoch_ms(),
        payload_format=properties.payload_format_indicator,
        content_type=properties.content_type,
        response_topic=properties.response_topic,
        correlation_data=properties.correlation_data,
        user_properties=properties.user_properties,
    )
