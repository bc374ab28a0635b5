"""Validates the records of uplinks and of the inbox. Nothing that an edge says about another node is accepted."""

from dataclasses import replace
from typing import Literal, NamedTuple

import msgspec

from coordinator.intake.publishes import checked_will, read_publish
from sluicemq.contracts import (
    historical_record,
    persisted_record,
    session_event,
    state_record,
    subscription_record,
)
from sluicemq.contracts.hooked_record import HookedRecord
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.envelope import PUBLISH, Envelope, SpoolPosition, read_envelope
from sluicemq.contracts.link.leases import Fence, Join, Leave
from sluicemq.contracts.link.messages import Request
from sluicemq.contracts.link.port import InboundMessage, Log
from sluicemq.contracts.link.spooled import SPOOLED, unpack
from sluicemq.contracts.session_event import (
    CommandGiven,
    ConnectionEnded,
    ConnectRequested,
    ExchangesChanged,
    QueuedLate,
)
from sluicemq.contracts.shared_record import RecordHeaders
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import ContractError, RecordError
from sluicemq.formats.headers import Headers
from sluicemq.formats.topics import validate_filter
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.records import record_headers

NO_ENVELOPE = Envelope("", "")
_SUBSCRIPTION_BYTES = 1_000_000  # that topic has Kafka's default limit; `Transaction` checks the others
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
    """A record of an uplink, of the inbox or of `tbmq.msg.hooked`."""

    offset: int
    """Reading resumes behind it. Within a record of spooled messages, all but the last have the offset before."""
    envelope: Envelope
    content: InboundMessage | HookedRecord | LogRecord | Request | bytes | ContractError
    """Bytes are a request for a service, which decodes it."""


def read_inbox(record: Message) -> Entry:
    """A record of `tbmq.msg.inbox`."""
    try:
        message = read_publish(
            record.key(), record.value(), checked_headers(record), "", NO_ENVELOPE, record.timestamp()[1]
        )
        return Entry(offset_of(record), NO_ENVELOPE, message)
    except ContractError as error:
        return Entry(offset_of(record), NO_ENVELOPE, error)


def read_uplink(record: Message, node: str) -> list[Entry]:
    """A record of this node's uplink: one entry, or one for each of its spooled messages."""
    offset = offset_of(record)
    envelope = NO_ENVELOPE
    try:
        headers = checked_headers(record)
        envelope = read_envelope(headers)
        if envelope.kind == SPOOLED and (first := envelope.spooled) is not None:
            return _spooled(record, node, envelope.boot, first)
        return [Entry(offset, envelope, _content(record, headers[1:], node, envelope))]
    except ContractError as error:
        return [Entry(offset, envelope, error)]


def _content(
    record: Message, headers: RecordHeaders, node: str, envelope: Envelope
) -> InboundMessage | LogRecord | Request | bytes:
    if envelope.kind == PUBLISH:
        return read_publish(record.key(), record.value(), headers, node, envelope, record.timestamp()[1])
    if (log := _LOGS.get(envelope.kind)) is not None:
        own_headers = [(name, value or b"") for name, value in headers]
        return _checked(LogRecord(log, record.key() or b"", record.value(), own_headers), node)
    if (kind := _LEASE_REQUESTS.get(envelope.kind)) is not None:
        return messages.decode(kind, record.value())
    return record.value() or b""


def _spooled(record: Message, node: str, incarnation: str, first: SpoolPosition) -> list[Entry]:
    """If the record is read again, the messages that have taken effect are skipped as duplicates."""
    entries: list[Entry] = []
    before = offset_of(record) - 1
    for sequence, (ms, key, value, headers) in enumerate(unpack(record.value()), first.sequence):
        position = SpoolPosition(first.stream, sequence, first.at_ms + ms, first.is_oldest and not entries)
        envelope = Envelope(PUBLISH, incarnation, spooled=position)
        try:
            entries.append(Entry(before, envelope, read_publish(key, value, headers, node, envelope)))
        except ContractError as error:
            entries.append(Entry(before, envelope, error))
    entries[-1] = entries[-1]._replace(offset=before + 1)
    return entries


def checked_headers(record: Message) -> RecordHeaders:
    """A record's headers; raises `RecordError`."""
    try:
        return record_headers(record)
    except UnicodeDecodeError, SystemError:  # Kafka does not check, and the client library fails
        raise RecordError("a header's name is not UTF-8") from None


def _session_record(record: LogRecord, node: str) -> LogRecord:
    """Session expiry and will delays count from an event's time, so that comes from the coordinator's clock."""
    try:
        event = session_event.decode_event(record.value, record.headers)
    except RecordError:
        if (released := _single_release(record.value)) is None:
            raise
        return record._replace(value=session_event.encode(released))
    if isinstance(event, CommandGiven | QueuedLate) or getattr(event, "node", node) != node:
        raise RecordError("an edge may only report on its own connections")
    if isinstance(event, ConnectionEnded):
        event = replace(event, at_ms=epoch_ms())
        return record._replace(value=session_event.encode(event), ended_connection=event.connection)
    if isinstance(event, ConnectRequested):
        will = None if event.will is None else checked_will(event.will, node)
        event = replace(event, at_ms=epoch_ms(), will=will)
        return record._replace(value=session_event.encode(event), headers=session_event.headers_of(event))
    return record


class _SingleRelease(msgspec.Struct):
    type: Literal["q2_released"]
    connection: str
    packet_id: int


def _single_release(value: bytes | None) -> ExchangesChanged | None:
    """An edge up to 0.6.0 wrote this event. No upgrade can convert its uplink, because it may still be writing."""
    try:
        release = msgspec.json.decode(value or b"", type=_SingleRelease)
    except ValueError, RecursionError:
        return None
    return ExchangesChanged(release.connection, released=(release.packet_id,))


def _checked(record: LogRecord, node: str) -> LogRecord:
    """Raises `ContractError` unless this node may write the record."""
    log, key, value, headers, _ = record
    if log is Log.SUBSCRIPTIONS and len(key) + len(value or b"") > _SUBSCRIPTION_BYTES:
        raise RecordError("a subscription's record is too large")
    author = node
    match log:
        case Log.SESSION_EVENTS | Log.ANNOUNCEMENTS:
            return _session_record(record, node)
        case Log.SUBSCRIPTIONS:
            validate_filter(subscription_record.decode_key(key)[1])
            author = node if value is None else subscription_record.decode(key, value).node
        case Log.ACKNOWLEDGEMENTS | Log.DISCARDS:
            found = persisted_record.decode(0, key, value, headers)
            if (
                not isinstance(found, persisted_record.Event)
                or found.kind not in persisted_record.ACKNOWLEDGEMENTS
            ):
                raise RecordError("not an acknowledgement")
        case Log.STATES:
            state_record.validate_edge_state(node, key, value)
        case Log.HISTORY:
            author = historical_record.decode(key, value).node
    if author != node:
        raise RecordError(f"a {log} record names another node")
    return record
