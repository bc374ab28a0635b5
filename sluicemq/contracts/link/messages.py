"""Requests and events between an edge and its coordinator, and their MessagePack encoding.

A class's name and its field names are the wire format, so a change of them needs a new cluster version.
"""

from typing import Self

import msgspec

from sluicemq.formats.errors import RecordError


class Request(msgspec.Struct, frozen=True, omit_defaults=True):
    """From an edge to its coordinator."""


class Event(msgspec.Struct, frozen=True, omit_defaults=True):
    """From a coordinator to an edge."""


class Query[AnswerT: Event](Request, frozen=True):
    """A request with one answer. Repeating it must be harmless: a new coordinator is asked again."""

    def repeated(self) -> Self:
        """What the new coordinator is asked."""
        return self


class CoordinatorChanged(Event, frozen=True):
    """Another coordinator serves this edge. It knows of no earlier request, and events may have been lost."""


def encode(message: msgspec.Struct) -> bytes:
    """The fields of a message, without its type."""
    return msgspec.msgpack.encode(message)


def decode[T](kind: type[T], value: bytes | None) -> T:
    """Read a message of a known type; raises `RecordError`."""
    try:
        return msgspec.msgpack.decode(value or b"", type=kind)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise RecordError(f"invalid {kind.__name__}: {error}") from None
