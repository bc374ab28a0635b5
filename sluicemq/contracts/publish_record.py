"""The publish record: one MQTT message in `tbmq.msg.all`.

Key = topic name (UTF-8), value = the unmodified payload; everything else is in headers. Any Kafka client can read or
write one, and external producers may omit all headers. docs/development/kafka-format.md describes the format for users.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import zip_longest
from json.encoder import encode_basestring
from operator import itemgetter

from sluicemq.contracts import json_text
from sluicemq.contracts.persisted_record import clients_of
from sluicemq.contracts.routed_record import ROUTED_HEADERS
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.formats.message_table import ROUTES_DDL as ROUTES_DDL

# Precomputed for the hot path.
QOS_HEADERS = tuple((h.QOS, str(qos).encode()) for qos in range(3))
RETAIN_HEADERS = ((h.RETAIN, b"0"), (h.RETAIN, b"1"))

ROUTES_VERSION = "routes-version"
"""On QoS 1 and 2 messages, while any persistent session subscribes at QoS 0 (ADR 18)."""
ACCEPTED_AT = "accepted-at"
"""On retained messages; see `sluicemq.contracts.retained_record`."""
_PLAIN_HEADERS = frozenset((*ROUTED_HEADERS, ROUTES_VERSION, ACCEPTED_AT, h.MEMBER, h.PACKET_ID, h.WILL))
"""Those that the broker adds on a message's way. They carry neither properties nor routes."""
_name_of = itemgetter(0)
_UINT32 = 0xFFFF_FFFF


@dataclass(frozen=True, slots=True)
class RouteHit:
    """A matching route that the router's table may lack, carried in the record's `routes` header."""

    filter: str
    """The matching filter, without share prefix."""
    node: str
    """The target: a node id or client id."""
    kind: str = "node"
    """The route kind (sluicemq.contracts.route_table)."""


@dataclass(frozen=True, slots=True)
class MessageProperties:
    """The MQTT 5 properties of a message, forwarded unaltered."""

    message_expiry: int | None = None
    """Seconds from `published_at_ms` on, 0 to 4,294,967,295."""
    published_at_ms: int | None = None
    """When the gateway received the message, ms since 1970. Set with `message_expiry`, and by a spool."""
    payload_format: int | None = None
    """1: the payload is UTF-8 text; 0: unspecified bytes."""
    content_type: str | None = None
    """Free text, such as a MIME type."""
    response_topic: str | None = None
    """The topic for the response."""
    correlation_data: bytes | None = None
    """Matches a response to its request."""
    user_properties: Sequence[tuple[str, str]] = ()
    """(name, value) in the publisher's order, names may repeat."""


NO_PROPERTIES = MessageProperties()


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class PublishRecord:
    """A message: what a PUBLISH packet carried, and who sent it through which gateway."""

    topic: str
    """The topic name; key of the record."""
    payload: bytes
    """The application message; value of the record."""
    client_id: str = ""
    """The publisher; empty if it is not an MQTT client."""
    node: str = ""
    """The gateway that received it; empty for an external producer."""
    qos: int = 0
    """0, 1 or 2, as published."""
    retain: bool = False
    """The RETAIN flag, as published."""
    protocol: int = 5
    """MQTT protocol level of the publisher: 3 (3.1), 4 (3.1.1) or 5."""
    properties: MessageProperties = NO_PROPERTIES
    """MQTT 5 properties."""
    routes: Sequence[RouteHit] = ()
    """In-band routes; only gateways write them."""


def connection_headers(client_id: str, node: str, protocol: int) -> h.Headers:
    """The leading headers, which all messages of one connection share."""
    return [(h.CLIENT_ID, client_id.encode()), (h.NODE, node.encode()), (h.PROTOCOL, str(protocol).encode())]


def property_headers(properties: MessageProperties) -> h.Headers:
    """The headers that carry MQTT 5 properties; only those that are set, user properties last."""
    found: h.Headers = []
    for name, value in (
        (h.MESSAGE_EXPIRY, properties.message_expiry),
        (h.PUBLISHED_AT, properties.published_at_ms),
        (h.PAYLOAD_FORMAT, properties.payload_format),
        (h.CONTENT_TYPE, properties.content_type),
        (h.RESPONSE_TOPIC, properties.response_topic),
    ):
        if value is not None:
            found.append((name, str(value).encode()))
    if properties.correlation_data is not None:
        found.append((h.CORRELATION_DATA, properties.correlation_data))
    found += [(h.USER_PROPERTY + name, value.encode()) for name, value in properties.user_properties]
    return found


def routes_header(routes: Sequence[RouteHit]) -> tuple[str, bytes]:
    """The `routes` header: JSON of `ROUTES_DDL`. It is always the last one, so the router finds it without a search."""
    return join_route_rows(route_rows(hit.filter, hit.kind, [hit.node]) for hit in routes)


def routes_version_header(positions: Mapping[int, int]) -> tuple[str, bytes]:
    """Says how far each partition of the subscription log had been read when a message got its routes."""
    return ROUTES_VERSION, b",".join(
        b"%d" % positions.get(partition, 0) for partition in range(max(positions) + 1)
    )


def routes_version(headers: Sequence[tuple[str, bytes | None]]) -> list[int] | None:
    """The offsets of `routes_version_header`; None without a valid one. The coordinator's is the last."""
    try:
        return [int(offset) for offset in (h.first(reversed(headers), ROUTES_VERSION) or b"").split(b",")]
    except ValueError:
        return None


def is_older_version(read: Sequence[int], needed: Sequence[int]) -> bool:
    """Whether one `routes_version` lacks subscription changes that another has."""
    return any(has < needs for has, needs in zip_longest(read, needed, fillvalue=0))


def route_rows(filter: str, kind: str, nodes: Iterable[str]) -> bytes:
    """The part of a `routes` header for one or more targets of a filter, without Python code per target."""
    start = f'{{"filter":{encode_basestring(filter)},"kind":{encode_basestring(kind)},"node":'
    return (start + ("}," + start).join(map(encode_basestring, nodes)) + "}").encode()


def join_route_rows(parts: Iterable[bytes]) -> tuple[str, bytes]:
    """The `routes` header made of `route_rows`."""
    return (h.ROUTES, b"[%b]" % b",".join(parts))


def encode_headers(record: PublishRecord) -> h.Headers:
    """All headers of a publish record, in the documented order."""
    found = connection_headers(record.client_id, record.node, record.protocol)
    found += [QOS_HEADERS[record.qos], RETAIN_HEADERS[record.retain]]
    found += property_headers(record.properties)
    if record.routes:
        found.append(routes_header(record.routes))
    return found


def decode(
    key: bytes | None, value: bytes | None, headers: Sequence[tuple[str, bytes | None]] | None
) -> PublishRecord:
    """Decode a publish record, ignoring any routed headers.

    Raises:
        RecordError: The key is not a topic in UTF-8, or a header is invalid.
    """
    match headers:  # a client's message without properties, in half the time
        case [
            ("client-id", client_id),
            ("node", node),
            ("protocol", level),
            ("qos", wanted),
            ("retain", retain),
            *added,
        ] if key and client_id and node and _PLAIN_HEADERS.issuperset(map(_name_of, added)):
            qos, protocol = _levels(wanted, level)
            try:
                return PublishRecord(
                    key.decode(),
                    value or b"",
                    client_id.decode(),
                    node.decode(),
                    qos,
                    retain == b"1",
                    protocol,
                )
            except UnicodeDecodeError:
                pass  # the general path names the header
    fields = dict(reversed(headers or ()))  # the first occurrence wins
    qos, protocol = _levels(fields.get(h.QOS), fields.get(h.PROTOCOL, b"5"))
    return PublishRecord(
        h.text("(key)", key),
        value or b"",
        h.text(h.CLIENT_ID, fields.get(h.CLIENT_ID)),
        h.text(h.NODE, fields.get(h.NODE)),
        qos,
        fields.get(h.RETAIN) == b"1",
        protocol,
        _properties(fields, headers or ()),
        decode_routes(fields.get(h.ROUTES)),
    )


@lru_cache
def _levels(qos: bytes | None, protocol: bytes | None) -> tuple[int, int]:
    return 0 if qos is None else h.number(h.QOS, qos, 2), h.number(h.PROTOCOL, protocol, 5)


def decode_routes(header: bytes | None) -> tuple[RouteHit, ...]:
    """Read a `routes` header, with a route for each client of a list; () where there is none.

    Raises:
        RecordError: It is not JSON of `ROUTES_DDL`.
    """
    if header is None:
        return ()
    try:
        return tuple(
            RouteHit(str(row["filter"]), node, str(row["kind"]))
            for row in json_text.load(header)
            for node in clients_of(str(row["node"]))
        )
    except ValueError, KeyError, TypeError, RecursionError:
        raise RecordError(f"header {h.ROUTES} is not a JSON array of {{filter, kind, node}}") from None


def _properties(
    fields: dict[str, bytes | None], headers: Sequence[tuple[str, bytes | None]]
) -> MessageProperties:
    user_properties = [
        (name.removeprefix(h.USER_PROPERTY), h.text(name, value))
        for name, value in headers
        if name.startswith(h.USER_PROPERTY)
    ]
    if not user_properties and not fields.keys() & _PROPERTY_HEADERS:
        return NO_PROPERTIES

    def number(name: str, highest: int) -> int | None:
        return h.number(name, fields[name], highest) if name in fields else None

    def text(name: str) -> str | None:
        return h.text(name, fields[name]) if name in fields else None

    return MessageProperties(
        message_expiry=number(h.MESSAGE_EXPIRY, _UINT32),
        published_at_ms=number(h.PUBLISHED_AT, 1 << 53),
        payload_format=number(h.PAYLOAD_FORMAT, 1),
        content_type=text(h.CONTENT_TYPE),
        response_topic=text(h.RESPONSE_TOPIC),
        correlation_data=fields.get(h.CORRELATION_DATA),
        user_properties=tuple(user_properties),
    )


_PROPERTY_HEADERS = {
    h.MESSAGE_EXPIRY, h.PUBLISHED_AT, h.PAYLOAD_FORMAT, h.CONTENT_TYPE, h.RESPONSE_TOPIC, h.CORRELATION_DATA,
}  # fmt: skip
