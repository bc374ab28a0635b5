"""Kafka header names and parsing.

Values are UTF-8 text, except for the binary `correlation-data`. Unknown headers are ignored.
"""

from __future__ import annotations

from collections.abc import Iterable

from sluicemq.formats.errors import RecordError

Headers = list[tuple[str, bytes]]
"""Ordered (name, value) pairs, as Kafka clients use them. Names may repeat."""

CLIENT_ID = "client-id"
NODE = "node"
QOS = "qos"
RETAIN = "retain"
PROTOCOL = "protocol"
PUBLISHED_AT = "published-at"
MESSAGE_EXPIRY = "message-expiry"
PAYLOAD_FORMAT = "payload-format"
CONTENT_TYPE = "content-type"
RESPONSE_TOPIC = "response-topic"
CORRELATION_DATA = "correlation-data"
USER_PROPERTY = "user-property:"
USER_PROPERTY_BYTES = 160
"""The memory of an empty user property. Limits in bytes add it to the name and the value."""
PACKET_ID = "packet-id"
WILL = "will"
"""Marks a publish record as a will. The value is the connection id."""
TRACE = "trace"
ROUTES = "routes"

ID = "id"
FILTER = "filter"
MEMBER = "member"

PROBE = "probe"
FENCE = "fence"
GENERATION = "generation"
TABLE_PARTITION = "table-partition"
TABLE_VERSION = "table-version"


def text(name: str, value: bytes | None) -> str:
    """A header's value as text; empty if it is missing.

    Raises:
        RecordError: It is not UTF-8.
    """
    try:
        return (value or b"").decode()
    except UnicodeDecodeError:
        raise RecordError(f"header {name} is not UTF-8") from None


def number(name: str, value: bytes | None, highest: int) -> int:
    """A header's value as a number from 0 to `highest`.

    Raises:
        RecordError: It is not such a number.
    """
    if value and value.isdigit() and len(value) <= 20 and (found := int(value)) <= highest:
        return found
    raise RecordError(f"header {name} is {text(name, value)!r}: write a number from 0 to {highest}")


def first(headers: Iterable[tuple[str, bytes | None]] | None, name: str) -> bytes | None:
    """The first value under a name, or None."""
    return next((value for key, value in headers or () if key == name), None)
