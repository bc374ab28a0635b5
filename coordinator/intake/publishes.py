"""Validates the publishes of uplinks and of the inbox, and drops headers that could pass for the broker's own."""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache

from contracts import publish_record
from contracts.link.envelope import Envelope
from contracts.link.port import InboundMessage
from contracts.publish_record import PublishRecord, encode_headers
from contracts.shared_record import RecordHeaders
from contracts.wall_clock import epoch_ms
from contracts.will_record import Will
from coordinator.publishing.delayed_publisher import SpooledMessage
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import PUBLISHED_AT, TRACE, Headers, first, text
from sluicemq.formats.system_topics import BROKERS, SYSTEM_PREFIX, is_bridge_state
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, validate_topic

_PLAIN_HEADERS = len(encode_headers(PublishRecord("", b"")))
_CACHED, _CACHED_BYTES = 4_096, 256  # sets of headers, and the size of each (I10)
_RESERVED = (EXCLUSIVE_PREFIX, SYSTEM_PREFIX)


def read_publish(
    key: bytes | None, value: bytes | None, headers: RecordHeaders, node: str, envelope: Envelope
) -> InboundMessage:
    """The message, with its true node and without routes; raises `ContractError`. The inbox's `node` is empty."""
    found, known = _decode_cached(tuple(headers), node) if _is_small(headers) else _decode(headers, node)
    topic, kind = text("(key)", key), InboundMessage
    _check_topic(topic, found.client_id, node)
    if envelope.spooled is not None:
        kind, known = SpooledMessage, _dated(found, known, max(0, min(envelope.spooled.at_ms, epoch_ms())))
    elif found.properties.message_expiry is not None and found.properties.published_at_ms is None:
        known = _dated(found, known, epoch_ms())
    else:
        known = list(known)
    return kind(
        topic,
        value or b"",
        found.qos,
        found.retain,
        known,
        found.client_id,
        envelope.connection_id,
        envelope.exchange,
    )


def checked_will(will: Will, node: str) -> Will:
    """The same for a will."""
    found, _ = _decode(will.headers, node)
    _check_topic(will.topic, found.client_id, node)
    return replace(will, headers=tuple(encode_headers(found)))


def _decode(headers: RecordHeaders, node: str) -> tuple[PublishRecord, Headers]:
    """A record without topic and payload, and the headers to forward."""
    found = publish_record.decode(b"", None, headers)
    if found.node != node or found.routes:
        found = replace(found, node=node, routes=())
    known = encode_headers(found)
    if node and (trace := first(headers, TRACE)) is not None:
        known.append((TRACE, trace))
    return found, known


# Without properties, a client's messages all have the same headers.
_decode_cached = lru_cache(_CACHED)(_decode)


def _is_small(headers: RecordHeaders) -> bool:
    size = 0
    for name, value in headers:
        size += len(name) + len(value or b"")
    return len(headers) <= _PLAIN_HEADERS and size <= _CACHED_BYTES


def _dated(found: PublishRecord, known: Headers, at_ms: int) -> Headers:
    """A copy of the headers with this `published-at`, which follows `message-expiry`."""
    place = _PLAIN_HEADERS + (found.properties.message_expiry is not None)
    rest = place + (found.properties.published_at_ms is not None)
    return [*known[:place], (PUBLISHED_AT, b"%d" % at_ms), *known[rest:]]


def _check_topic(topic: str, client_id: str, node: str) -> None:
    validate_topic(topic)
    if topic.startswith(_RESERVED):
        is_own = topic.startswith(f"{BROKERS}/{node}/") or is_bridge_state(topic, client_id)
        if not (node and is_own):
            raise RecordError(f"the topic {topic[:80]!r} is reserved")
