"""The uplink record that carries consecutive messages of a spool, as a MessagePack array.

Its envelope's `SpoolPosition` is that of the first message, and the messages' times are relative to its `at_ms`.
"""

from typing import Annotated

import msgspec

from sluicemq.formats.errors import RecordError

SPOOLED = "spooled"
"""The record's kind."""
MAX_MESSAGES = 1_000

PackedMessage = tuple[
    Annotated[int, msgspec.Meta(ge=0, le=1 << 52)], bytes, bytes, tuple[tuple[str, bytes], ...]
]
"""A time in ms, and the key, value and headers of a record of `tbmq.msg.all`."""

_DECODER: msgspec.msgpack.Decoder[list[PackedMessage]] = msgspec.msgpack.Decoder(
    Annotated[list[PackedMessage], msgspec.Meta(min_length=1, max_length=MAX_MESSAGES)]
)


def unpack(value: bytes | None) -> list[PackedMessage]:
    """A record's messages; raises `RecordError`."""
    try:
        return _DECODER.decode(value or b"")
    except (msgspec.DecodeError, ValueError) as error:
        raise RecordError(f"invalid spooled messages: {error}") from None
