"""The first header of every record in an edge's uplink and event topics."""

from collections.abc import Sequence
from typing import Annotated

import msgspec

from sluicemq.contracts.link import messages
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import Headers

PUBLISH = "publish"
"""The kind of a record that has the format of `tbmq.msg.all`."""
_HEADER = "link"
_Number = Annotated[int, msgspec.Meta(ge=-(1 << 53), le=1 << 53)]
_Name = Annotated[str, msgspec.Meta(max_length=100)]


class SpoolPosition(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Identifies a spooled message, whichever incarnation sends it and however often."""

    stream: Annotated[str, msgspec.Meta(max_length=32)]
    """Names the process that spooled it."""
    sequence: _Number
    """Consecutive within the stream."""
    at_ms: _Number
    """When the edge received it."""
    is_oldest: bool
    """Whether the spool holds no earlier message."""


class Envelope(msgspec.Struct, frozen=True, array_like=True, gc=False, omit_defaults=True):
    """What a record is, and to which incarnation it belongs. The topic identifies the node."""

    kind: _Name
    """`PUBLISH`, `SPOOLED`, a `Log`, or the class name of a request or event."""
    boot: _Name
    sequence: int = 0
    """Numbers an incarnation's uplink records from 1. An answer repeats that of its query."""
    epoch: int = 0
    """The epoch of requests and events; those of an earlier epoch are dropped."""
    connection_id: _Name = ""
    wants_result: bool = False
    """Whether the edge waits for `Committed`. If not, it may have acknowledged the record already."""
    exchange: Annotated[int, msgspec.Meta(ge=0, le=65_535)] = 0
    """The packet id of a persistent session's QoS 2 publish; otherwise 0."""
    spooled: SpoolPosition | None = None
    """The position of messages from the spool, which have no `sequence`."""

    def header(self) -> tuple[str, bytes]:
        """The Kafka header."""
        return _HEADER, messages.encode(self)


def wrap(
    message: messages.Request | messages.Event, incarnation: str, sequence: int = 0, epoch: int = 0
) -> tuple[bytes, Headers]:
    """The value and headers of a request's or event's record."""
    return messages.encode(message), [Envelope(type(message).__name__, incarnation, sequence, epoch).header()]


def read_envelope(headers: Sequence[tuple[str, bytes | None]]) -> Envelope:
    """A record's envelope; raises `RecordError`."""
    if not headers or headers[0][0] != _HEADER:
        raise RecordError(f"the first header is not {_HEADER!r}")
    return messages.decode(Envelope, headers[0][1])
