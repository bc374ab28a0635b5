"""The spool's unit of storage. A row for each message would hand the GIL to SQLite's thread and back each time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from contracts.headers import Headers
from contracts.link.port import InboundMessage

StoredMessage = tuple[int, str, bytes, Headers]
"""The uptime at its arrival in ms, its topic, payload and headers."""

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[StoredMessage]).decode


class Batch(NamedTuple):
    """Consecutive messages of one stream."""

    first: int
    last: int
    """Sequence numbers, which increase throughout the spool."""
    stream: str
    booted_at_ms: int
    """The wall-clock time of uptime 0, as it was known at the time."""
    data: bytes

    @property
    def length(self) -> int:
        """The number of messages."""
        return self.last - self.first + 1

    def messages(self) -> list[StoredMessage]:
        """Decode `data`."""
        return _decode(self.data)


def encode_message(message: InboundMessage, uptime_ms: int) -> msgspec.Raw:
    """A `StoredMessage` as MessagePack."""
    return msgspec.Raw(_encode((uptime_ms, message.topic, message.payload, message.headers)))


def join_messages(encoded: Sequence[msgspec.Raw]) -> bytes:
    """A batch's `data`."""
    return _encode(encoded)
