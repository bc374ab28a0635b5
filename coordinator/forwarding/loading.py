"""Loads the backlogs of attached clients: the store, then the log up to the cursor. It never waits for the sink.

The store is a copy of the log that the sink writes, so it is always somewhat behind. Alone, it would lack the newest
messages, and still have those that the client has just acknowledged.

For example, the sink has stored the log up to offset 90, and the store has message 85 for `pump`. At offset 95, pump's
last connection acknowledged 85, and offset 98 is a new message. The loader first lets the cursor reach the log's end,
100, because all acknowledgements of earlier connections precede that. It then reads the store together with its
position, 90, and applies pump's records from 90 to 100 itself. The backlog is message 98 alone. Without the log's part,
98 would be lost and 85 repeated, which QoS 2 forbids.

What the store has trimmed from a long queue is older than all of that. A search of the log finds it (`searches`).
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple

from pyroaring import BitMap64

from coordinator.forwarding import searches
from coordinator.forwarding.attachment import Attachment
from coordinator.forwarding.backlog import Backlog, Room
from coordinator.forwarding.backlogs import complete_from_log
from coordinator.forwarding.cursor import PersistedLogCursor, Tail
from coordinator.forwarding.overflows import Overflows
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.search_turns import SearchTurns
from sluicemq.contracts.duplicates import UnflaggedDuplicates
from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import is_shared
from sluicemq.contracts.persisted_record import Message
from sluicemq.formats.headers import QOS
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.retried_batches import RetriedBatches
from sluicemq.stores.errors import StoreUnavailableError
from sluicemq.stores.port import PAGE_BYTES, ClientBacklog, Store

_BATCH = 256  # clients; the first of a reconnect storm need not wait for the last
_PER_READ = 32  # clients in one request, during which Redis serves nobody else

_Tails = Mapping[str, tuple[int, Tail] | None]
"""`PersistedLogCursor.tail` by client id."""


class _Read(NamedTuple):
    stored: ClientBacklog
    backlog: Backlog
    needs_log: bool
    """Whether the forwarder's memory lacks some of the records after the store's position."""


class _Loaded(NamedTuple):
    attachment: Attachment
    backlog: Backlog
    end: int
    overflow: Overflow
    is_late: bool
    """Whether the store may have trimmed the queue since its client connected."""


class _Trimmed(NamedTuple):
    """What a search has found in an overflow."""

    logged: BitMap64
    """The messages to deliver although a limit has trimmed them."""
    sent: Sequence[int] | BitMap64
    """Those that earlier connections may have sent."""
    unsettled: BitMap64
    """The newest ones, or all that are owed. They go back into the queue."""


class BacklogLoader:
    """For one partition. Clients that attach together share one read of the log, and one page of first messages."""

    def __init__(
        self,
        cursor: PersistedLogCursor,
        store: Store,
        ranges: OffsetRangeReader,
        turns: SearchTurns,
        loaded: Callable[[Attachment], None],
        overflows: Overflows,
    ) -> None:
        self._cursor = cursor
        self._store = store
        self._ranges = ranges
        self._turns = turns
        self._loaded = loaded
        self._overflows = overflows
        self._batches: RetriedBatches[Attachment] = RetriedBatches(
            self._load,
            lambda attachment: not attachment.is_closed,
            (StoreUnavailableError, KafkaException),
            "the backlogs of %d clients",
            _BATCH,
        )

    def load(self, attachment: Attachment) -> None:
        """Load an attachment, retrying until it is closed."""
        if attachment.connected_from is None:
            attachment.connected_from = self._cursor.position
        self._batches.add(attachment)

    def stop(self) -> None:
        """Cancel all loads."""
        self._batches.stop()

    async def _load(self, attachments: list[Attachment]) -> None:
        loop = asyncio.get_running_loop()
        partition = self._cursor.partition
        thread = self._ranges.thread
        # The acknowledgements of earlier connections precede this offset. Missing one would repeat its message (I5).
        await self._cursor.reach(await loop.run_in_executor(thread, self._ranges.end, partition))
        end = self._cursor.position
        for attachment in attachments:
            attachment.hold()
        recent = {
            attachment.client_id: self._cursor.tail(attachment.client_id)
            for attachment in attachments
            if not attachment.is_closed
        }
        reads = await self._read_store(recent, end)
        if incomplete := {client_id: read.backlog for client_id, read in reads.items() if read.needs_log}:
            await loop.run_in_executor(
                thread, complete_from_log, self._store, self._ranges, partition, incomplete, end
            )
        for attachment in attachments:
            if attachment.is_closed:
                continue
            own, backlog, _ = reads[attachment.client_id]
            own_end = max(end, own.position.next_offset if own.position else 0)
            if own.overflow is None or backlog.is_cleared:
                attachment.loaded(backlog, own_end)
                self._loaded(attachment)
                continue
            newest = max(
                (own.overflow.last, *(message.offset for message in own.messages[-1:]), *own.unread[-1:])
            )
            is_late = own.overflow.unsettled > 0 and newest >= (attachment.connected_from or 0)
            self._search(_Loaded(attachment, backlog, own_end, own.overflow, is_late))

    def _search(self, loaded: _Loaded) -> None:
        finish = partial(self._finish, loaded)
        self._turns.add(_search_overflow(loaded), finish, lambda: not loaded.attachment.is_closed)

    def _finish(self, loaded: _Loaded, found: _Trimmed) -> None:
        """Load a queue that the store has trimmed."""
        attachment, backlog, end, overflow, _ = loaded
        logged, sent, unsettled = found
        backlog.offsets |= unsettled
        if not attachment.is_resumed:  # or it has got, or will get, a part of the overflow from the log
            # The client may wait for their PUBREL, and until then ignores a message with the same packet id (I5).
            trimmed = (at for at in sent if at in overflow.offsets and at not in logged)
            lost = (at for at in trimmed if at not in backlog.offsets and at not in backlog.received)
            released = list(islice(lost, attachment.most_unknown or None))
            backlog.received.update(released)
            first = min(overflow.last + 1, next(iter(backlog.offsets), end))
            if overflow.owed_from is not None:  # so that the next search starts later
                mark = overflow.mark_below(next(iter(unsettled), end), len(unsettled))
            else:
                mark = None if logged or unsettled else overflow.mark
            self._overflows.loaded(attachment.client_id, first, mark, released)
        backlog.offsets |= logged
        attachment.loaded(backlog, end)
        self._loaded(attachment)

    async def _read_store(self, recent: _Tails, end: int) -> dict[str, _Read]:
        clients = list(recent)
        groups = [clients[start : start + _PER_READ] for start in range(0, len(clients), _PER_READ)]
        reads = (
            asyncio.to_thread(self._read_group, group, PAGE_BYTES // len(groups), recent, end)
            for group in groups
        )
        return {
            client_id: read for found in await asyncio.gather(*reads) for client_id, read in found.items()
        }

    def _read_group(self, clients: list[str], max_bytes: int, recent: _Tails, end: int) -> dict[str, _Read]:
        """Runs in a thread. It adds the log's part from memory where it can, so that no second thread must wake."""
        room = Room(max_bytes)
        reads = {}
        for client_id, stored in self._store.backlogs(self._cursor.partition, clients, max_bytes).items():
            backlog = Backlog(client_id, stored, room)
            begin = backlog.begin
            known = recent[client_id]
            if known is None or not known[0] <= begin <= end:
                reads[client_id] = _Read(stored, backlog, needs_log=True)
                continue
            records, backlog.deduplication = known[1]
            for record in records:
                if record.offset >= begin:
                    backlog.take(record)
            reads[client_id] = _Read(stored, backlog, needs_log=False)
        return reads


def _search_overflow(loaded: _Loaded) -> searches.Search[_Trimmed]:
    attachment, backlog, end, overflow, is_late = loaded
    client_id = attachment.client_id
    duplicates = UnflaggedDuplicates(backlog.position.duplicates if backlog.position else "").of(client_id)

    def find(
        offsets: range, is_wanted: Callable[[Message], bool] = lambda _: True
    ) -> searches.Search[BitMap64]:
        return (yield from searches.unfinished(client_id, offsets, end, is_wanted)) - duplicates

    if attachment.is_resumed:  # it is owed whatever the store has trimmed since it connected
        rest = range(
            max(overflow.first, attachment.next_offset), min(overflow.last + 1, attachment.backlog_end)
        )
        return _Trimmed((yield from find(rest)), (), BitMap64())
    logged = unsettled = BitMap64()
    given_up = overflow.offsets
    if overflow.owed_from is None:
        logged = yield from find(overflow.shared, is_wanted=is_shared)
    else:
        given_up = range(overflow.first, overflow.owed_from)
    sent = (yield from find(given_up, is_wanted=_is_qos_2)) if attachment.most_unknown else attachment.sent
    if is_late or overflow.owed_from is not None:
        unsettled = (yield from searches.unsettled(client_id, overflow, end)) - duplicates
    return _Trimmed(logged, sent, unsettled)


def _is_qos_2(message: Message) -> bool:
    return (QOS, b"2") in message.headers
