"""Validates the publishes of uplinks and of the inbox, and drops headers that could pass for the broker's own."""

from dataclasses import replace
from functools import lru_cache

from coordinator.publishing.delayed_publisher import SpooledMessage
from sluicemq.contracts import publish_record
from sluicemq.contracts.link.envelope import Envelope
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.contracts.shared_record import RecordHeaders
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.contracts.will_record import Will
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import PUBLISHED_AT, TRACE, Headers, first, text
from sluicemq.formats.system_topics import BROKERS, SYSTEM_PREFIX, is_bridge_state, is_system_topic
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, validate_topic

_PLAIN_HEADERS = len(encode_headers(PublishRecord("", b"")))
_CACHED, _CACHED_BYTES = 4_096, 256  # sets of headers, and the size of each (I10)
_RESERVED = (EXCLUSIVE_PREFIX, SYSTEM_PREFIX)


def read_publish(
    key: bytes | None,
    value: bytes | None,
    headers: RecordHeaders,
    node: str,
    envelope: Envelope,
    at_ms: int = 0,
) -> InboundMessage:
    """The message, with its true node and without routes; raises `ContractError`. The inbox's `node` is empty.

    `at_ms` is the timestamp of its record, if it has one.
    """
    record, forwarded = _decode_cached(tuple(headers), node) if _is_small(headers) else _decode(headers, node)
    topic = text("(key)", key)
    message_type = InboundMessage if envelope.spooled is None else SpooledMessage
    _check_topic(topic, record.client_id, node)
    if envelope.spooled is not None:
        at_ms = max(0, min(envelope.spooled.at_ms, epoch_ms()))
        forwarded = _dated(record, forwarded, at_ms)
    elif record.properties.message_expiry is not None and record.properties.published_at_ms is None:
        forwarded = _dated(record, forwarded, epoch_ms())
    else:
        forwarded = list(forwarded)
    message = message_type(
        topic,
        value or b"",
        record.qos,
        record.retain,
        forwarded,
        record.client_id,
        envelope.connection_id,
        envelope.exchange,
    )
    if record.retain and at_ms > 0:
        message.accepted = Acceptance(min(at_ms, epoch_ms()))
    return message


def checked_will(will: Will, node: str) -> Will:
    """The same for a will."""
    record, _ = _decode(will.headers, node)
    _check_topic(will.topic, record.client_id, node)
    return replace(will, headers=tuple(encode_headers(record)))


def _decode(headers: RecordHeaders, node: str) -> tuple[PublishRecord, Headers]:
    """A record without topic and payload, and the headers to forward."""
    record = publish_record.decode(b"", None, headers)
    if record.node != node or record.routes:
        record = replace(record, node=node, routes=())
    forwarded = encode_headers(record)
    if node and (trace := first(headers, TRACE)) is not None:
        forwarded.append((TRACE, trace))
    return record, forwarded


# Without properties, a client's messages all have the same headers.
_decode_cached = lru_cache(_CACHED)(_decode)


def _is_small(headers: RecordHeaders) -> bool:
    size = 0
    for name, value in headers:
        size += len(name) + len(value or b"")
    return len(headers) <= _PLAIN_HEADERS and size <= _CACHED_BYTES


def _dated(record: PublishRecord, forwarded: Headers, at_ms: int) -> Headers:
    """A copy of the headers with this `published-at`, which follows `message-expiry`."""
    place = _PLAIN_HEADERS + (record.properties.message_expiry is not None)
    rest = place + (record.properties.published_at_ms is not None)
    return [*forwarded[:place], (PUBLISHED_AT, b"%d" % at_ms), *forwarded[rest:]]


def _check_topic(topic: str, client_id: str, node: str) -> None:
    validate_topic(topic)
    # An edge has checked a tenant's own `$SYS` topics. Nobody has checked the inbox.
    if topic.startswith(_RESERVED) or (not node and is_system_topic(topic)):
        is_own = topic.startswith(f"{BROKERS}/{node}/") or is_bridge_state(topic, client_id)
        if not (node and is_own):
            raise RecordError(f"the topic {topic[:80]!r} is reserved")
