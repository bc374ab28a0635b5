"""The spool's unit of storage. A row for each message would hand the GIL to SQLite's thread and back each time."""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.link.spooled import PackedMessage

_encode = msgspec.msgpack.Encoder().encode
_split = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode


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

    @property
    def uptime_ms(self) -> int:
        """When the first message arrived."""
        first: PackedMessage = msgspec.msgpack.decode(self.messages()[0], type=PackedMessage)
        return first[0]

    def messages(self) -> list[msgspec.Raw]:
        """The encoded messages."""
        return _split(self.data)


def encode_message(message: InboundMessage, uptime_ms: int) -> msgspec.Raw:
    """A `PackedMessage` as MessagePack."""
    return msgspec.Raw(_encode((uptime_ms, message.topic.encode(), message.payload, message.headers)))


def join_messages(encoded: Sequence[msgspec.Raw]) -> bytes:
    """A batch's `data`."""
    return _encode(encoded)
