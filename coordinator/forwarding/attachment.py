"""One connected client at its forwarder: the messages that its edge does not have yet. No I/O."""

from __future__ import annotations

from array import array
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from heapq import merge

from msgspec.msgpack import encode

from contracts.client_offsets import advance_offsets
from contracts.link.forwarding import Attach, BacklogSummary, Credit, Delivery
from contracts.persisted_log import PendingBacklog, has_offset
from contracts.persisted_record import Event, EventKind, Message

_ENCODING_BYTES = 120  # per message: field names and the fields besides value and headers
_OFFSET_BYTES = 10
_MAX_MESSAGES, _MAX_BYTES = 1_000_000, 1 << 30  # whatever an edge asks for


class Attachment:
    """A bounded queue. After an overflow it ignores live messages until it has drained, and then catches up (I10)."""

    def __init__(self, attach: Attach) -> None:
        resume = attach.resume
        self.client_id = attach.client_id
        self.is_closed = False
        self.is_reading = resume is None or resume.next_offset < resume.backlog_end
        """Whether it waits for a read; initially, for that of its backlog."""
        self.next_offset = resume.next_offset if resume else 0
        """Where the next read of the log starts. Earlier messages are ignored."""
        self.sent, self.most_unknown = attach.sent, min(attach.most_unknown, _MAX_MESSAGES)
        self.max_messages = min(attach.max_messages, _MAX_MESSAGES)
        self._max_bytes = min(attach.max_bytes, _MAX_BYTES)
        self._id = attach.attachment
        self._backlog_end = resume.backlog_end if resume else None
        self._deduplication = dict(resume.deduplication) if resume else {}
        self._queue: OrderedDict[int, tuple[Message, int | None]] = OrderedDict()
        self._held: list[tuple[Message | Event, int | None]] | None = None
        self._bytes = self._held_bytes = self._message_credit = self._byte_credit = self._cleared = 0
        self._summary: BacklogSummary | None = None
        self._is_following = False
        self._logged_backlog: Sequence[int] = ()
        self._logged_end = 0
        """A backlog that is read from the log: its offsets, and where it ends."""

    @property
    def is_resumed(self) -> bool:
        """Whether its connection has had an earlier attachment."""
        return self._backlog_end is not None

    @property
    def can_send(self) -> bool:
        """Whether `delivery` would contain a message."""
        return bool(self._queue) and self._message_credit > 0 and self._byte_credit > 0

    def claim_catch_up(self) -> bool:
        """True once when it is behind, empty and has credit; the caller must then `replay` the log."""
        if self._is_following or self.is_reading or self._queue:
            return False
        self.is_reading = self._message_credit > 0 and self._byte_credit > 0
        return self.is_reading

    def hold(self) -> None:
        """Set live records aside from now on, while the caller reads everything before them."""
        self._held, self._held_bytes = [], 0

    def loaded(
        self,
        backlog: PendingBacklog[Message],
        end: int,
        deduplication: dict[int, int],
        trimmed: Sequence[int] = (),
    ) -> None:
        """Take the backlog and the deduplication state as of offset `end`, which may be ahead of the live records.

        `trimmed` has the ascending offsets of further messages of the backlog, which only the log has.
        """
        if self._backlog_end is None:
            self._deduplication = dict(deduplication)
        else:  # the store may have trimmed later messages
            end, self._held = self._backlog_end, None
        wanted = range(max(self.next_offset, self._cleared), end)
        backlog.cleared(self._cleared)
        stored = {at: one for at, one in backlog.pending.items() if at in wanted}
        received = sorted(at for at in backlog.received_offsets if at in wanted)
        if logged := array("q", (at for at in trimmed if at in wanted)):
            # There may be any number, so it catches up from the first. The log has the stored ones too.
            self._logged_backlog, self._logged_end = array("q", merge(logged, stored)), end
            self.next_offset, last, self._held = self._logged_backlog[0], self._logged_backlog[-1], None
        else:
            self._queue = OrderedDict((at, (one, None)) for at, one in stored.items())
            self._bytes, last = sum(len(one.value) for one in stored.values()), max(stored, default=-1)
            self.replay((), end, is_last=True)
        self._summary = BacklogSummary(last, received, end, deduplication)
        self.is_reading = False

    def replay(self, records: Iterable[Message | Event], end: int, *, is_last: bool) -> None:
        """Take the client's records from `next_offset` to `end`; `is_last` if the held ones follow without a gap."""
        held, self._held = self._held, None
        self._is_following, self.is_reading = True, False
        for record in records:
            self.take(record, None)
        if not self._is_following:  # it overflowed
            return
        self.next_offset = max(self.next_offset, end)
        if is_last and held is not None:
            for entry in held:
                self.take(*entry)
        else:
            self._is_following, self.is_reading = False, True

    def take(self, record: Message | Event, at_ms: int | None) -> bool:
        """Take the client's next record; returns whether a delivery is due."""
        if self._held is not None:
            self._held.append((record, at_ms))
            self._held_bytes += len(record.value if isinstance(record, Message) else record.offsets)
            if len(self._held) > self.max_messages or self._held_bytes > self._max_bytes:
                self._held = None
        if isinstance(record, Event):
            return self._apply(record)
        if self._is_following and record.offset >= self.next_offset:
            size = self._bytes + len(record.value)
            if self._queue and (len(self._queue) >= self.max_messages or size > self._max_bytes):
                self._is_following, self.next_offset = False, record.offset
            elif self._is_wanted(record) and record.offset >= self._cleared:
                self._queue[record.offset] = record, at_ms
                self._bytes = size
        # Even without credit: the page's source offsets keep a later subscription from getting this message.
        return True

    def grant(self, credit: Credit) -> None:
        """Allow more messages to be sent."""
        self._message_credit += credit.messages
        self._byte_credit += credit.size

    def delivery(self, room: int) -> tuple[Delivery, int]:
        """Dequeue about `room` bytes, as far as the credit allows. Also returns the room that is left."""
        messages = []
        while room > 0 and self._queue and self._message_credit > 0 and self._byte_credit > 0:
            _, entry = self._queue.popitem(False)
            messages.append(entry)
            size = len(entry[0].value)
            self._bytes -= size
            self._byte_credit -= size
            self._message_credit -= 1
            room -= size + _ENCODING_BYTES + len(encode(entry[0].headers))
        summary, self._summary = self._summary, None
        if summary is not None:
            room -= _OFFSET_BYTES * len(summary.deduplication)
        behind = next(iter(self._queue), None if self._is_following else self.next_offset)
        return Delivery(self._id, messages, summary, self._cleared, behind), room

    def _is_wanted(self, message: Message) -> bool:
        if message.offset < self._logged_end:
            return has_offset(self._logged_backlog, message.offset)
        return advance_offsets(self._deduplication, message)

    def _apply(self, event: Event) -> bool:
        # A late `received` of an earlier connection is ignored: the client got no PUBREL there, so it expects the
        # PUBLISH again.
        if event.kind is EventKind.CLEARED:
            self._cleared = max(self._cleared, event.offset)
            self._discard({offset for offset in self._queue if offset < event.offset})
            return True
        if event.kind is EventKind.ACKED and (acked := set(filter(self._queue.__contains__, event.offsets))):
            self._discard(acked)
            return True
        return False

    def _discard(self, offsets: set[int]) -> None:
        self._bytes -= sum(len(self._queue.pop(offset)[0].value) for offset in offsets)
