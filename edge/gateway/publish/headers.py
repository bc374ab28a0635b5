"""Converts a PUBLISH to the Kafka headers of `contracts.publish_record`."""

from __future__ import annotations

from contracts.headers import Headers
from contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS, MessageProperties, property_headers
from contracts.wall_clock import epoch_ms
from edge.mqtt.packets import Publish
from edge.mqtt.properties import NO_PROPERTIES, Properties


def publish_headers(publisher: Headers, packet: Publish) -> Headers:
    """The publisher's constant headers, followed by the packet's."""
    headers = [*publisher, QOS_HEADERS[packet.qos], RETAIN_HEADERS[packet.retain]]
    if packet.properties is not NO_PROPERTIES:
        headers += property_headers(message_properties(packet.properties))
    return headers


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
