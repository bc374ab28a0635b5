"""Records of `tbmq.msg.delayed` (compacted): messages to be published later.

Key = topic name + U+0000 + a unique id, value = the payload, headers = those of the future publish record
(contracts/publish_record.py), then `due-at`. The publish record and the tombstone are written in one transaction, so a
message without a tombstone is still pending.

A cancellation is only a request, under a key of its own. The scheduler alone decides between publishing and cancelling,
and the message's one tombstone says which it did. The request has no value, so readers that do not know it take it for
the deletion of an unknown key, and compaction removes it.
"""

from collections.abc import Sequence
from typing import NamedTuple

from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.formats.system_topics import is_system_topic
from sluicemq.formats.topics import DELAYED_PREFIX, MAX_DELAY, validate_topic

DUE_AT = "due-at"
"""When it is to be published, ms since 1970."""

CANCELLED = ("cancelled", b"1")
"""The header of a tombstone whose message was cancelled instead of published."""

_CANCEL_PREFIX = b"\0cancel\0"  # no message's key starts with U+0000
_SEPARATOR = "\0"
_NOT_DELAYED = ("$exclusive/", DELAYED_PREFIX)
_LATEST_MS = 1 << 53


class Delayed(NamedTuple):
    """A parsed `$delayed/<seconds>/<topic>`."""

    seconds: int
    topic: str


def parse_delayed(topic: str) -> Delayed:
    """Parse a topic that begins with `$delayed/`.

    Raises:
        TopicError: The delay is invalid or too long, or the target topic is invalid or reserved.
    """
    shown, _, plain = topic.removeprefix(DELAYED_PREFIX).partition("/")
    if not (shown.isascii() and shown.isdigit() and len(shown) <= 10 and int(shown) <= MAX_DELAY):
        raise TopicError(f"topic {topic[:80]!r}: write $delayed/<seconds up to {MAX_DELAY}>/<topic>")
    validate_topic(plain)
    if plain.startswith(_NOT_DELAYED) or is_system_topic(plain):
        raise TopicError(f"topic {topic[:80]!r}: a delayed publish cannot target a reserved topic")
    return Delayed(int(shown), plain)


def encode_key(topic: str, id: str) -> bytes:
    """The record's key; a topic holds no U+0000."""
    return f"{topic}{_SEPARATOR}{id}".encode()


def decode_key(key: bytes | None) -> tuple[bytes, str]:
    """The topic (UTF-8, as the key of the publish record) and the id.

    Raises:
        RecordError: The key is malformed.
    """
    topic, separator, id = (key or b"").partition(_SEPARATOR.encode())
    if not topic or not separator:
        raise RecordError("a delayed message's key is not topic + U+0000 + id")
    return topic, h.text("(key)", id)


def encode_cancellation(key: bytes) -> bytes:
    """The key of a request to cancel the message with this key. Write it to the message's partition."""
    return _CANCEL_PREFIX + key


def decode_cancellation(key: bytes) -> bytes | None:
    """The key of the message that a request names; None if `key` is not a request's."""
    return key.removeprefix(_CANCEL_PREFIX) if key.startswith(_CANCEL_PREFIX) else None


def due_header(due_at_ms: int) -> tuple[str, bytes]:
    """The `due-at` header, which must be the last one."""
    return (DUE_AT, str(due_at_ms).encode())


def decode_due(headers: Sequence[tuple[str, bytes | None]] | None) -> int:
    """When a message is due, ms since 1970.

    Raises:
        RecordError: The header is missing or malformed.
    """
    name, value = (headers or (("", None),))[-1]
    if name != DUE_AT:
        raise RecordError(f"a delayed message's last header is not {DUE_AT}")
    return h.number(DUE_AT, value, _LATEST_MS)


def published_headers(
    headers: Sequence[tuple[str, bytes | None]], now_ms: int, node: str
) -> list[tuple[str, bytes | None]]:
    """The headers of the publish record for a due message. Its expiry interval starts now.

    Args:
        headers: Those of the delayed record.
        now_ms: The current time.
        node: The publishing node. It replaces an empty `node` header, so that some node is responsible for the order
            of a retained message.
    """
    stamp = str(now_ms).encode()
    own = node.encode()

    def published(name: str, value: bytes | None) -> bytes | None:
        if name == h.NODE:
            return value or own
        return stamp if name == h.PUBLISHED_AT else value

    return [
        (name, published(name, value))
        for name, value in headers
        # With a packet id, QoS 2 recovery could mistake this message for a newer exchange of the client.
        if name != DUE_AT
    ]
