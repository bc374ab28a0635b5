"""One connected client at its forwarder: the messages that its edge does not have yet. No I/O."""

from __future__ import annotations

from collections import OrderedDict

from contracts.link.forwarding import Attach, BacklogSummary, Credit, Delivery
from contracts.persisted_log import Backlog
from contracts.persisted_record import Event, EventKind, Message

_ENCODING_BYTES = 200  # per message: field and header names
_MAX_MESSAGES, _MAX_BYTES = 1_000_000, 1 << 30  # whatever an edge asks for


class Attachment:
    """A bounded queue. After an overflow it ignores the log until it has drained, and is then loaded again (I10)."""

    def __init__(self, attach: Attach) -> None:
        self.client_id = attach.client_id
        self.is_closed = False
        self._id = attach.attachment
        self._max_messages = min(attach.max_messages, _MAX_MESSAGES)
        self._max_bytes = min(attach.max_bytes, _MAX_BYTES)
        self._queue: OrderedDict[int, tuple[Message, int | None]] = OrderedDict()
        self._bytes = self._message_credit = self._byte_credit = self._cleared = 0
        self._next_offset = attach.after + 1
        self._summary: BacklogSummary | None = None
        self._is_loading = True
        self._is_following = False

    @property
    def can_send(self) -> bool:
        """Whether `delivery` would contain a message."""
        return (
            bool(self._queue) and self._message_credit > 0 and self._byte_credit > 0 and not self._is_loading
        )

    def claim_reload(self) -> bool:
        """True once when the queue has drained after an overflow; the caller must then load it."""
        if self._is_following or self._is_loading or self._queue:
            return False
        self._is_loading = True
        return True

    def follow(self) -> None:
        """Queue live messages from now on. The caller loads everything before them."""
        self._queue.clear()
        self._bytes, self._is_following = 0, True

    def loaded(self, backlog: Backlog[Message], end: int) -> None:
        """Put the backlog as of offset `end` in front. The store may be ahead of the live messages."""
        backlog.cleared(self._cleared)
        live, start = self._queue, self._next_offset
        self._queue = OrderedDict((at, (one, None)) for at, one in backlog.pending.items() if at >= start)
        self._queue.update(entry for entry in live.items() if entry[0] >= end)
        self._bytes = sum(len(message.value) for message, _ in self._queue.values())
        self._next_offset = max(start, end)
        self._summary = BacklogSummary(max(backlog.pending, default=-1), sorted(backlog.received_offsets))
        self._is_loading = False

    def add(self, message: Message, at_ms: int) -> None:
        """Take a live message."""
        if not self._is_following or message.offset < self._next_offset:
            return
        size = self._bytes + len(message.value)
        if self._queue and (len(self._queue) >= self._max_messages or size > self._max_bytes):
            self._is_following = False
        else:
            self._queue[message.offset] = message, at_ms
            self._bytes = size

    def apply(self, event: Event) -> bool:
        """Take a live event; returns whether it changed anything.

        A late `received` from an earlier connection is ignored: the client got no PUBREL there, so it expects the
        PUBLISH again.
        """
        if event.kind is EventKind.CLEARED:
            self._cleared = event.offset
            self._discard({offset for offset in self._queue if offset < event.offset})
            return True
        if event.kind is EventKind.ACKED and (acked := set(filter(self._queue.__contains__, event.offsets))):
            self._discard(acked)
            return True
        return False

    def grant(self, credit: Credit) -> None:
        """Allow more messages to be sent."""
        self._message_credit += credit.messages
        self._byte_credit += credit.size

    def delivery(self, room: int) -> tuple[Delivery, int]:
        """Dequeue about `room` bytes, as far as the credit allows. Also returns the room that is left."""
        messages = []
        while room > 0 and self.can_send:
            _, entry = self._queue.popitem(last=False)
            messages.append(entry)
            size = len(entry[0].value)
            self._bytes -= size
            self._byte_credit -= size
            self._message_credit -= 1
            room -= size + _ENCODING_BYTES + sum([len(value or b"") for _, value in entry[0].headers])
        if messages:
            self._next_offset = max(self._next_offset, messages[-1][0].offset + 1)
        summary, self._summary = self._summary, None
        return Delivery(self._id, messages, summary, self._cleared), room

    def _discard(self, offsets: set[int]) -> None:
        self._bytes -= sum(len(self._queue.pop(offset)[0].value) for offset in offsets)
