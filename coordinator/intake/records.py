"""Validates the records of uplinks and of the inbox. Nothing that an edge says about another node is accepted."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from contracts import (
    historical_record,
    persisted_record,
    publish_record,
    session_event,
    state_record,
    subscription_record,
)
from contracts.errors import ContractError, RecordError
from contracts.headers import Headers
from contracts.link import messages
from contracts.link.envelope import PUBLISH, Envelope, read_envelope
from contracts.link.leases import Fence, Join, Leave
from contracts.link.messages import Request
from contracts.link.port import InboundMessage, Log
from contracts.record_sizes import ENVELOPE_BYTES, record_bytes
from contracts.routed_record import decode_route
from contracts.topics import EXCLUSIVE_PREFIX, validate_filter, validate_topic
from contracts.wall_clock import epoch_ms
from kafkaio import Message
from kafkaio.batches import offset_of
from kafkaio.records import record_headers

NO_ENVELOPE = Envelope("", "")
_LOGS = {log.value: log for log in Log}
_LEASE_REQUESTS = {kind.__name__: kind for kind in (Join, Leave, Fence)}


class LogRecord(NamedTuple):
    """A record for one of the cluster's logs."""

    log: Log
    key: bytes
    value: bytes | None
    headers: Headers
    ended_connection: str = ""
    """The connection whose end it reports, if any."""


class Entry(NamedTuple):
    """A record of an uplink or of the inbox."""

    offset: int
    envelope: Envelope
    content: InboundMessage | LogRecord | Request | bytes | ContractError
    """Bytes are a request for a service, which decodes it."""


def read_inbox(record: Message, max_packet_size: int) -> Entry:
    """A record of `tbmq.msg.inbox`."""
    try:
        message = _message(record, record_headers(record), "", NO_ENVELOPE, max_packet_size)
        if message.topic.startswith("$SYS/"):
            raise RecordError("only the broker publishes under $SYS/")
    except ContractError as error:
        return Entry(offset_of(record), NO_ENVELOPE, error)
    return Entry(offset_of(record), NO_ENVELOPE, message)


def read_uplink(record: Message, node: str, max_packet_size: int) -> Entry:
    """A record of this node's uplink."""
    offset, headers, envelope = offset_of(record), record_headers(record), NO_ENVELOPE
    try:
        envelope = read_envelope(headers)
        if envelope.kind == PUBLISH:
            return Entry(offset, envelope, _message(record, headers, node, envelope, max_packet_size))
        if (log := _LOGS.get(envelope.kind)) is not None:
            own_headers = [(name, value or b"") for name, value in headers[1:]]
            found = LogRecord(log, record.key() or b"", record.value(), own_headers)
            return Entry(offset, envelope, _checked(found, node))
        if (kind := _LEASE_REQUESTS.get(envelope.kind)) is not None:
            return Entry(offset, envelope, messages.decode(kind, record.value()))
        return Entry(offset, envelope, record.value() or b"")
    except ContractError as error:
        return Entry(offset, envelope, error)


def _message(
    record: Message,
    headers: Sequence[tuple[str, bytes | None]],
    node: str,
    envelope: Envelope,
    max_packet_size: int,
) -> InboundMessage:
    """The headers are written anew, so that the sender can add no routes and claim no other node."""
    found = publish_record.decode(record.key(), record.value(), headers)
    validate_topic(found.topic)
    if found.topic.startswith(EXCLUSIVE_PREFIX):
        raise RecordError(f"a topic cannot begin with {EXCLUSIVE_PREFIX}")
    if found.node != node or found.routes:
        found = replace(found, node=node, routes=())
    if found.properties.message_expiry is not None and found.properties.published_at_ms is None:
        found = replace(found, properties=replace(found.properties, published_at_ms=epoch_ms()))
    message = InboundMessage()
    message.topic, message.payload, message.qos, message.retain = (
        found.topic,
        found.payload,
        found.qos,
        found.retain,
    )
    message.client_id, message.connection_id = found.client_id, envelope.connection_id
    message.headers, message.exchange = publish_record.encode_headers(found), envelope.exchange
    if record_bytes(record.key() or b"", found.payload, message.headers) > max_packet_size + ENVELOPE_BYTES:
        raise RecordError(f"the message exceeds the cluster's packet limit of {max_packet_size} bytes")
    return message


def _checked(record: LogRecord, node: str) -> LogRecord:
    """Raises `ContractError` unless this node may write the record."""
    log, key, value, headers, _ = record
    author: str | None = node
    match log:
        case Log.SESSION_EVENTS:
            event = session_event.decode_event(value, headers)
            if isinstance(event, session_event.CommandGiven):
                raise RecordError("only the administration gives commands")
            author = getattr(event, "node", node)
            if isinstance(event, session_event.ConnectionEnded):
                record = record._replace(ended_connection=event.connection)
        case Log.SUBSCRIPTIONS:
            validate_filter(subscription_record.decode_key(key)[1])
            author = node if value is None else subscription_record.decode(key, value).node
        case Log.ACKNOWLEDGEMENTS:
            found = persisted_record.decode(0, key, value, headers)
            if (
                not isinstance(found, persisted_record.Event)
                or found.kind is persisted_record.EventKind.CLEARED
            ):
                raise RecordError("not an acknowledgement")
        case Log.RETURNED_SHARES:
            decode_route(headers)
        case Log.STATES:
            author = state_record.node_of(key)
        case Log.HISTORY:
            author = historical_record.decode(key, value).node
    if author != node:
        raise RecordError(f"a {log} record names another node")
    return record
