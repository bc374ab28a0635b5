"""Decodes what the Redis store reads: positions, overflows, and the replies of read_queues.lua."""

from array import array
from collections.abc import Mapping
from typing import Any

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import Position, join_repeats
from sluicemq.stores.bodies import Entry
from sluicemq.stores.port import ClientBacklog, StoredMessage
from sluicemq.stores.stored_headers import shared_marker

EMPTY_LINE = "{}"
"""In `seen`, it means the same as no line."""
POSITION_FIELDS = ("next", "marks", "duplicates", "repeats", "repeats_at")
OVERFLOW_FIELDS = ("first", "last", "total", "unsettled", "shared_from", "owed_from", "spared_below")


def decode_position(fields: list[bytes | None], seen: dict[str, str]) -> Position | None:
    """The values of `POSITION_FIELDS`, with some or all lines of `seen`."""
    next_offset, marks, duplicates, repeats, repeats_at = fields
    if next_offset is None or marks is None:
        return None
    unflagged = (duplicates or b"").decode()
    if repeats and repeats_at == next_offset:  # a write has failed while it changed `seen`
        return Position(int(next_offset), repeats.decode(), unflagged)
    lines = {client_id: line for client_id, line in seen.items() if line != EMPTY_LINE}
    return Position(int(next_offset), join_repeats(marks.decode(), lines), unflagged)


def decode_overflow(fields: list[Any]) -> Overflow | None:
    """The values of `OVERFLOW_FIELDS`."""
    if fields[0] is None:
        return None
    first, last, total, unsettled = map(int, fields[:4])
    return Overflow(
        first, last, total, unsettled, *(int(offset) if offset else None for offset in fields[4:])
    )


def bodies_field(entry: Entry) -> str:
    """The field `bodies` of a stream's entry; empty if it needs none."""
    return (
        f"{entry.body_bytes},{entry.headers_digest or ''},{entry.value_digest or ''}"
        if entry.body_bytes
        else ""
    )


def _entry(headers: bytes, value: bytes, bodies: bytes) -> Entry:
    if not bodies:
        return Entry(headers.decode(), value)
    size, headers_digest, value_digest = bodies.decode().split(",")
    return Entry(headers.decode(), value, headers_digest, value_digest, int(size))


class QueueListing:
    """One client's queue. A long one takes several replies, so that it does not block the server."""

    def __init__(self, client_id: str, position: list[Any], reply: list[Any]) -> None:
        *fields, unfinished_end = position
        line, markers, overflow, whole, unread, shared, is_complete = reply
        self.is_complete = bool(is_complete)
        self._marker = shared_marker(client_id)
        self.entries = {int(whole[at]): _entry(*whole[at + 1 : at + 4]) for at in range(0, len(whole), 4)}
        self.messages: list[StoredMessage] = []
        """Set by `resolve`."""
        self._position = decode_position(fields, {} if line is None else {client_id: line.decode()})
        self._end = self._position.next_offset if self._position else 0
        unfinished = range(self._end, int(unfinished_end or 0))
        self._received = {offset for offset in map(int, markers) if offset not in unfinished}
        self._overflow = decode_overflow(overflow)
        self._unread = array("q", map(int, unread))
        self._shared = array("q", map(int, shared))

    def resolve(self, bodies: Mapping[str, bytes]) -> None:
        """Make the whole messages. One whose body has just been deleted becomes unread, so that the log decides."""
        for offset, entry in self.entries.items():
            try:
                self.messages.append(entry.message(offset, bodies))
            except KeyError:
                rest = list(self.entries)[len(self.messages) :]
                self._unread[:0] = array("q", rest)
                if self._marker is not None:
                    self._shared[:0] = array(
                        "q", (at for at in rest if self._marker in self.entries[at].headers)
                    )
                return

    @property
    def next_offset(self) -> int:
        """Where the next reply has to start."""
        if self._unread:
            return self._unread[-1] + 1
        return self.messages[-1].offset + 1 if self.messages else 0

    def extend(self, later: QueueListing) -> bool:
        """Add the next reply. False if a failover or the limit may have removed messages before they were listed."""
        trimmed = later._overflow
        is_overtaken = trimmed is not None and trimmed != self._overflow and trimmed.last >= self.next_offset
        if later._end < self._end or is_overtaken:
            return False
        self._unread += later._unread
        self._shared += later._shared
        self._received.update(at for at in later._received if at < self._end)
        self.is_complete = later.is_complete or self.next_offset >= self._end
        return True

    def backlog(self) -> ClientBacklog:
        """Without what a failed or later write has added."""

        def is_queued(offset: int) -> bool:
            return offset < self._end and offset not in self._received

        messages = [message for message in self.messages if is_queued(message.offset)]
        unread, shared = (array("q", filter(is_queued, some)) or () for some in (self._unread, self._shared))
        return ClientBacklog(messages, self._received, self._position, self._overflow, unread, shared)
