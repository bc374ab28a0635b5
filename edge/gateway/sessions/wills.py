"""A node's part in wills: it sends each with its CONNECT, and reports the end that triggers it.

The session's owner publishes it, because only the owner knows whether the node is fenced and whether the session has
resumed (I8).
"""

from dataclasses import replace

from edge.gateway.publish.headers import message_properties
from edge.mqtt.packets import Publish
from edge.mqtt.properties import NO_PROPERTIES
from sluicemq.contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS, property_headers
from sluicemq.contracts.record_sizes import ENVELOPE_BYTES, record_bytes
from sluicemq.contracts.will_record import Will
from sluicemq.formats.headers import Headers
from sluicemq.formats.message_topics import MAX_PACKET_BYTES


def stored_will(will: Publish, connection_headers: Headers) -> Will:
    """A will as its session's owner stores it."""
    headers = [*connection_headers, QOS_HEADERS[will.qos], RETAIN_HEADERS[will.retain]]
    if will.properties is not NO_PROPERTIES:
        # Its expiry begins to run when it is published.
        headers += property_headers(replace(message_properties(will.properties), published_at_ms=None))
    return Will(will.topic, will.payload, tuple(headers), will.properties.will_delay_interval or 0)


def is_oversize(will: Will) -> bool:
    """Whether a will is too large for the session topics, which do not grow with the packet limit."""
    return record_bytes(will.topic.encode(), will.payload, will.headers) > MAX_PACKET_BYTES + ENVELOPE_BYTES
