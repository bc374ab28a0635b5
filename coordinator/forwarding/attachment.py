"""One connected client at its forwarder: the messages that its edge does not have yet. No I/O.

A returning device must get its stored backlog and then the live messages, each once and in order (I6). Reading the
backlog takes a while, and the log does not stand still meanwhile. That handover from reading to following is this
module's problem, and it recurs whenever a slow client has fallen behind.

For example, the forwarder has reached offset 100 when `pump` returns. `hold` sets live records aside from then on, and
the loader reads all of pump's records before 100. Meanwhile its messages 103 and 107 pass, and are held. `loaded`
queues the backlog, then the held two, and from there the attachment follows the log. If more had arrived than it may
hold, it would have dropped them all, and read the log again from offset 100: a read costs time, but never a message.
"""

from collections import OrderedDict
from collections.abc import Iterable, Sequence

from pyroaring import BitMap64

from coordinator.forwarding.backlog import Backlog, decode_offsets, encode_offsets
from coordinator.forwarding.deferred import Deferred, Entry, ListQueue
from sluicemq.contracts.client_offsets import advance_offsets
from sluicemq.contracts.link.forwarding import Attach, BacklogSummary, Credit, Delivery
from sluicemq.contracts.link.pages import PageWriter
from sluicemq.contracts.persisted_log import offsets_within
from sluicemq.contracts.persisted_record import Event, EventKind, Message, memory_of
from sluicemq.contracts.read_ahead import RESERVED_BYTES, ReadAheadBudget, SharedParts
from sluicemq.contracts.wall_clock import epoch_ms

_OFFSET_BYTES = 10
_LATE_MS = 1_000  # half of the time for which a CONNACK waits for the forwarder
_MAX_MESSAGES, _MAX_BYTES = 1_000_000, 1 << 30  # whatever an edge asks for


class Attachment:
    """A queue in three parts, of which only the first takes much memory (I10, I24).

    1. Messages, within the client's limits and the node's budget.
    2. *Unread* offsets: most of a backlog, and what the budget has evicted. They are read when their turn comes.
    3. After an overflow, the log from `next_offset` on. It ignores live messages until it has caught up.
    """

    def __init__(self, attach: Attach, budget: ReadAheadBudget[Attachment]) -> None:
        resume = attach.resume
        self.client_id = attach.client_id
        self.is_closed = False
        self.is_reading = resume is None
        """Whether it waits for a read; initially, for that of its backlog."""
        self.is_resumed = resume is not None
        """Whether its connection has had an earlier attachment."""
        self.next_offset = resume.next_offset if resume else 0
        """Where it has to catch up from. Earlier messages are ignored."""
        self.backlog_end = resume.backlog_end if resume else 0
        is_late = attach.is_late or epoch_ms() - attach.asked_at_ms > _LATE_MS
        self.connected_from = 0 if is_late else None
        """Records from this offset on may have been written while its client was connected."""
        self.sent = attach.sent
        self.most_unknown = min(attach.most_unknown, _MAX_MESSAGES)
        self.max_messages = min(attach.max_messages, _MAX_MESSAGES)
        self.byte_credit = 0
        self._message_credit = 0
        self._max_bytes = min(attach.max_bytes, _MAX_BYTES)
        self._id = attach.attachment
        self._budget = budget
        self._shared = SharedParts(budget)
        self._held_shared = SharedParts(budget)
        self._deduplication = dict(resume.deduplication) if resume else {}
        self._queue: OrderedDict[int, Entry] = OrderedDict()
        """By offset: the message and its timestamp."""
        self._deferred: Deferred | None = None
        """Only while its queue is empty. It takes these before its next record or delivery."""
        self._unread = BitMap64()
        self._stored_from = 0
        """The store lacks the unread messages before this offset."""
        self._log_start = 0
        """Retention has deleted the log before this offset, so only the store has those messages."""
        self._held: list[tuple[Message | Event, int | None]] | None = None
        """The live records since `hold`. None if it holds none, or has had to drop them."""
        self._bytes = 0
        self._held_bytes = 0
        self._cleared = 0
        """The session's queue was cleared up to this offset."""
        self._summary: BacklogSummary | None = None
        self._is_following = False
        """Whether it has every record up to the cursor, so that it can take the live ones."""
        if resume is not None and (rest := range(resume.next_offset, resume.backlog_end)):
            if (offsets := decode_offsets(resume.backlog, rest)) is None:
                self.is_reading = True
            else:
                self._unread = offsets
                self.next_offset = rest.stop

    @property
    def can_send(self) -> bool:
        """Whether `delivery` would contain a message."""
        return bool(self._queue) and self._message_credit > 0 and self.byte_credit > 0

    def check(self) -> None:
        """Assert what its state must satisfy. The simulation calls it after each record and delivery."""
        offsets = list(self._queue)
        assert offsets == sorted(offsets), "messages are queued in the log's order"
        if offsets and self._unread:
            assert offsets[-1] < self._unread.min(), "no message overtakes an unread one"
        queued_bytes = sum(message.memory_bytes for message, _ in self._queue.values())
        assert self._bytes == queued_bytes, "the budget is charged for what is queued"
        assert self._held is not None or not self._held_bytes, "dropped records are not charged"
        assert self._deferred is None or not offsets, "a list's queue is followed only with an empty queue"

    def close(self) -> None:
        """Free its memory, and end its reads."""
        self.is_closed = True
        self._end_deferral()
        self.evict()
        self._charge()

    def evict(self) -> None:
        """Keep only the offsets of its messages."""
        self._unread.update(self._queue)
        self._queue.clear()
        self._shared.clear()
        self._bytes = 0
        self._stored_from = 0
        self._take_held()

    # reads

    def claim_read(self) -> bool:
        """True once when it is behind, empty and has credit; the caller must then read from `read_from`."""
        is_current = self._is_following and not self._unread
        if self.is_reading or self._queue or is_current:
            return False
        self.is_reading = self._message_credit > 0 and self.byte_credit > 0
        return self.is_reading

    @property
    def read_from(self) -> int:
        """The first offset that it needs."""
        return self._unread.min() if self._unread else self.next_offset

    def read_until(self, live: int) -> int:
        """Where a read of the log can end, given the cursor's position. It has no room for later messages."""
        if not self._unread:
            return live
        wanted = min(len(self._unread), max(self.max_messages, 1))
        return self._unread[wanted - 1] + 1

    @property
    def reads_store(self) -> bool:
        """Whether the next read is for `take_page`, and not for `replay`."""
        if self.read_from < self._log_start:
            return True
        return bool(self._unread) and self._stored_from <= self._unread.min() < self.backlog_end

    def hold(self) -> None:
        """Set live records aside from now on, while the caller reads everything before them."""
        self._take_held()
        self._held = None if self._is_following else []

    def loaded(self, backlog: Backlog, end: int) -> None:
        """Take the backlog as of offset `end`, which may be ahead of the live records."""
        if self.is_resumed:  # the store may have trimmed later messages
            self._take_held()
        else:
            self.backlog_end = end
            self._deduplication = dict(backlog.deduplication)
        wanted = range(max(self.next_offset, self._cleared), self.backlog_end)
        offsets = offsets_within(backlog.offsets, wanted)
        self._unread = offsets
        self._summary = BacklogSummary(
            last_offset=offsets.max() if offsets else -1,
            received=sorted(at for at in backlog.received if at in wanted),
            end=self.backlog_end,
            deduplication=backlog.deduplication,
            offsets=encode_offsets(offsets),
        )
        self._fill(backlog.first_messages())
        self._catch_up((), self.backlog_end, is_last=True)
        self.is_reading = False

    def take_page(self, start: int, messages: Sequence[Message], end: int | None) -> None:
        """Take what the store has from `start` to `end`, which is None if it has nothing."""
        if start <= self.read_from < self._log_start:
            stop = min(end or self._log_start, self._log_start)
            deleted = [message for message in messages if message.offset < stop]
            self.replay(deleted, range(start, stop), is_last=False)
        elif start <= self.read_from:
            self._stored_from = messages[0].offset if messages else end or self.backlog_end
            self._fill(messages)
        self.is_reading = False

    def turn_to_store(self, log_start: int) -> None:
        """End a read of the log that has begun before the log's first offset."""
        self._log_start = log_start
        self._take_held()
        self.is_reading = False

    def replay(self, records: Sequence[Message | Event], offsets: range, *, is_last: bool) -> None:
        """Take the client's records in a range of the log; `is_last` if the held ones follow without a gap."""
        start = self.read_from
        self.is_reading = False
        if self._unread:
            self._take_held()
            if start >= offsets.stop:
                self.is_reading = True
                return
            self._fill([record for record in records if isinstance(record, Message)], offsets)
        elif not self._is_following and offsets.start <= start:
            self._catch_up(records, offsets.stop, is_last=is_last)

    def _fill(self, messages: Iterable[Message], complete: range = range(0)) -> None:
        """Queue the first unread messages. There are no others at the `complete` offsets."""
        found = {message.offset: message for message in messages}
        while self._unread and not (self._queue and self._bytes >= self._max_bytes):
            offset = self._unread.min()
            if (message := found.get(offset)) is not None:
                self._queue[offset] = message, None
                self._shared.add(message)
                self._bytes += message.memory_bytes
            elif offset not in complete:
                break
            self._unread.remove(offset)
        self._charge()

    def _catch_up(self, records: Iterable[Message | Event], end: int, *, is_last: bool) -> None:
        held = self._take_held()
        self._is_following = True
        for record in records:
            self.take(record, None)
        if not self._is_following:  # it overflowed
            return
        self.next_offset = max(self.next_offset, end)
        if is_last and held is not None:
            for entry in held:
                self.take(*entry)
        else:
            self._is_following = False
            self.is_reading = self._bytes < self.byte_credit

    def _take_held(self) -> list[tuple[Message | Event, int | None]] | None:
        held = self._held
        self._held = None
        self._held_bytes = 0
        self._held_shared.clear()
        return held

    # live records and credit

    def take(self, record: Message | Event, at_ms: int | None) -> bool:
        """Take the client's next record; returns whether a delivery is due."""
        if self._deferred is not None:
            self.take_deferred()
        if self._held is not None:
            self._held.append((record, at_ms))
            self._held_bytes += memory_of((record,))
            if isinstance(record, Message):
                self._held_shared.add(record)
            if len(self._held) > self.max_messages or self._held_bytes > self._max_bytes:
                self._take_held()
            self._charge()
        if isinstance(record, Event):
            return self._apply(record)
        if self._is_following and record.offset >= self.next_offset:
            self._append(record, at_ms)
        # Even without credit: the page's source offsets keep a later subscription from getting this message.
        return True

    def defer(self, queue: ListQueue) -> bool:
        """Follow a list's queue from its last entry on. If this is False, the caller must `take` that entry."""
        if not self._is_following or self.is_reading or self._queue or self._unread:
            return False
        self._deferred = Deferred(self.client_id, self._end_deferral(), queue)
        return True

    def take_deferred(self) -> None:
        """Stop following a list's queue."""
        for entry in self._end_deferral():
            self.take(*entry)

    def _end_deferral(self) -> list[Entry]:
        deferred = self._deferred
        self._deferred = None
        return deferred.end() if deferred else []

    def grant(self, credit: Credit) -> None:
        """Allow more messages to be sent."""
        self._message_credit += credit.messages
        self.byte_credit += credit.size

    def delivery(self, room: int, writer: PageWriter) -> tuple[Delivery, int]:
        """Dequeue about `room` bytes, as far as the credit allows. Also returns the room that is left."""
        messages = []
        deferred = iter(self._end_deferral())
        first = max(self.next_offset, self._cleared)
        while room > 0 and self._message_credit > 0 and self.byte_credit > 0:
            if self._queue:
                offset, entry = self._queue.popitem(False)
                self._bytes -= entry[0].memory_bytes
                if self._shared.size:
                    self._shared.remove(offset)
            elif (listed := next(deferred, None)) is None:
                break
            elif listed[0].offset >= first and advance_offsets(self._deduplication, listed[0]):
                entry = listed
            else:
                continue
            message, at_ms = entry
            messages.append(entry)
            self.byte_credit -= message.memory_bytes
            self._message_credit -= 1
            room -= writer.add(message, at_ms)
        for entry in deferred:
            self.take(*entry)
        self._charge()
        summary = self._summary
        self._summary = None
        if summary is not None:
            room -= _OFFSET_BYTES * len(summary.deduplication) + len(summary.offsets)
        is_current = self._is_following and not self._unread
        behind = next(iter(self._queue), None if is_current else self.read_from)
        return Delivery(self._id, messages, summary, self._cleared, behind), room

    def _append(self, message: Message, at_ms: int | None) -> None:
        unread = len(self._unread)
        count = len(self._queue) + unread
        size = 0 if unread else message.memory_bytes
        if count and (count >= self.max_messages or self._bytes + size > self._max_bytes):
            self._is_following = False
            self.next_offset = message.offset
        elif advance_offsets(self._deduplication, message) and message.offset >= self._cleared:
            if unread:
                self._unread.add(message.offset)
                return
            self._queue[message.offset] = message, at_ms
            self._shared.add(message)
            steps_before = self._bytes // RESERVED_BYTES
            self._bytes += size
            # The budget is charged in steps, not for each message.
            if self._bytes // RESERVED_BYTES > steps_before:
                self._charge()

    def _apply(self, event: Event) -> bool:
        # A late `received` of an earlier connection is ignored: the client got no PUBREL there, so it expects the
        # PUBLISH again.
        if event.kind is EventKind.CLEARED:
            self._cleared = max(self._cleared, event.offset)
            self._unread.remove_range(0, event.offset)
            self._discard([at for at in self._queue if at < event.offset])
            return True
        return event.kind is EventKind.ACKED and self._discard(event.offsets)

    def _discard(self, offsets: Sequence[int]) -> bool:
        """Returns whether it had any of them."""
        if not (self._queue or self._unread):
            return False
        queued = set(filter(self._queue.__contains__, offsets))
        unread = [at for at in offsets if at in self._unread] if self._unread else []
        for offset in queued:
            self._bytes -= self._queue.pop(offset)[0].memory_bytes
            self._shared.remove(offset)
        for offset in unread:
            self._unread.discard(offset)
        return bool(queued or unread)

    def _charge(self) -> None:
        self._budget.charge(self, self._bytes + self._held_bytes, self._shared.size + self._held_shared.size)
