"""The queues of `tbmq.msg.persisted`: the store's messages, and the rest of the log in a scratch database."""

import sqlite3
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from heapq import merge
from itertools import groupby
from operator import attrgetter, itemgetter

import msgspec
from pyroaring import BitMap64

from admin.backup.entries import Headers
from admin.backup.logs import Logs
from admin.errors import AdminError
from coordinator.forwarding.backlogs import owed_messages, stored_or_logged
from sluicemq.contracts import persisted_record
from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_log import (
    ClearedMessages,
    PartitionFold,
    Position,
    has_offset,
    is_shared,
)
from sluicemq.contracts.persisted_record import Event, Message, memory_of
from sluicemq.contracts.shared_record import is_group
from sluicemq.stores.port import PAGE_BYTES, ClientBacklog, Store

_FOLDED_BYTES = 16 << 20


class PersistedQueues:
    """It has the messages from before its construction. The store is read later, and lacks those removed by then."""

    def __init__(self, logs: Logs, store: Store | None, scratch: sqlite3.Connection) -> None:
        self._logs = logs
        self._store = store
        self._scratch = scratch
        scratch.execute("CREATE TABLE tail (key TEXT, at INTEGER, record BLOB, PRIMARY KEY (key, at))")
        self._finished: dict[str, set[int]] = defaultdict(set)
        self._received: dict[str, set[int]] = defaultdict(set)
        self._cleared: dict[str, int] = {}
        self._prefetched: dict[str, ClientBacklog] = {}
        self._positions = {
            partition: store.partition_position(partition) if store else None
            for partition in logs.ends(logs.topics.persisted)
        }
        self._stored_to = {number: at.next_offset if at else 0 for number, at in self._positions.items()}
        self._fold(lambda _: True)

    def prefetch(self, keys: Iterable[str]) -> None:
        """Read the store for a few dozen keys that are taken next, at nearly the cost of one."""
        self._prefetched = {}
        by_partition = defaultdict[int, list[str]](list)
        for key in keys:
            by_partition[self._partition(key)].append(key)
        if self._store is not None:
            for partition, own in by_partition.items():
                self._prefetched |= self._store.backlogs(partition, own)

    def take(self, key: str) -> tuple[Iterator[Message], set[int]]:
        """The messages of a client or group, and the offsets that await PUBCOMP. Shared ones are given out once.

        Raises:
            AdminError: The store has lost data.
        """
        stored = self._backlog(key)
        cleared = self._cleared.get(key, 0)
        finished = self._finished.get(key, set())
        received = {at for at in stored.received if at >= cleared} - finished
        received |= self._received.get(key, set())
        # The sink may have stored more since; the scratch database has that too.
        wanted = range(cleared, self._stored_to[self._partition(key)])

        def records() -> Iterator[tuple[int, bytes, Headers]]:
            overflow = stored.overflow
            trimmed = self._owed(key, overflow) if overflow and overflow.last >= cleared else ()
            older = merge(
                ((message.offset, message.value, list(message.headers)) for message in trimmed),
                self._stored(key, stored),
                key=itemgetter(0),
            )
            for at, copies in groupby(older, itemgetter(0)):
                if at in wanted and at not in finished:
                    yield next(copies)
            yield from self._take_tail(key)

        def messages() -> Iterator[Message]:
            for record in _decoded(key, records()):
                if is_group(record.filter):
                    self._cleared[key] = wanted.stop
                if record.offset not in received:
                    yield record

        return messages(), received

    def _owed(self, key: str, overflow: Overflow) -> Iterator[Message]:
        """The unfinished messages that the store has trimmed and that are still owed."""
        partition = self._partition(key)
        position = self._positions[partition] or Position(0, "")
        return owed_messages(
            self._logs.kafka, self._logs.topics.persisted, partition, key, overflow, position
        )

    def take_ended(self, key: str) -> Iterator[Message]:
        """The messages of a session that has ended. The client's next session does not get them."""
        yield from self.take(key)[0]
        self._cleared[key] = self._stored_to[self._partition(key)]
        self._received.pop(key, None)

    def cleared(self, key: str, offsets: range) -> Iterator[Message]:
        """A member's unfinished shared messages at some offsets, as far as a session's end has cleared them."""
        topic = self._logs.topics.persisted
        partition = self._partition(key)

        def records(end: int) -> Iterator[Message | Event]:
            found = self._logs.queue_records(topic, partition, offsets.start, end)
            return (record for record in found if record.client_id == key)

        wanted = _cleared_in(records(self._logs.offsets.end(topic, partition)), offsets)
        yield from _messages_at(wanted, records(offsets.stop))

    def follow_shares(self, *, with_removals: bool) -> None:
        """Read on to the log's present end, for share groups' messages."""
        self._fold(lambda record: is_group(record.filter) if isinstance(record, Message) else with_removals)

    def take_shares(self, *, parked: bool) -> Iterator[Message]:
        """The share groups' messages in the log that were not taken yet: the parked ones, or those of members."""
        for (key,) in self._scratch.execute("SELECT DISTINCT key FROM tail").fetchall():
            if is_group(key) == parked:
                yield from (
                    message for message in _decoded(key, self._take_tail(key)) if is_group(message.filter)
                )

    def take_stranded(self, late: dict[str, set[int]]) -> Iterator[Message]:
        """Those of some members' late messages, by offset, that a session's end has cleared or that came after it."""
        for key in late:
            yield from (record for record in self.take(key)[0] if is_group(record.filter))
        topic = self._logs.topics.persisted
        found = defaultdict[str, list[Message | Event]](list)
        for partition in sorted(set(map(self._partition, late))):
            start = min(min(offsets) for key, offsets in late.items() if self._partition(key) == partition)
            for record in self._logs.queue_records(
                topic, partition, start, self._logs.offsets.end(topic, partition)
            ):
                if record.client_id in late and (
                    isinstance(record, Event) or record.offset in late[record.client_id]
                ):
                    found[record.client_id].append(record)
        for key, offsets in late.items():
            cleared = _cleared_in(found[key], range(min(offsets), max(offsets) + 1))
            yield from _messages_at(cleared, found[key])

    def _partition(self, key: str) -> int:
        return partition_of(persisted_record.encode_key(key), len(self._stored_to))

    def _backlog(self, key: str) -> ClientBacklog:
        partition = self._partition(key)
        if (stored := self._prefetched.pop(key, None)) is None:
            stored = (
                self._store.backlog(partition, key, PAGE_BYTES)
                if self._store
                else ClientBacklog((), set(), None)
            )
        if (stored.position.next_offset if stored.position else 0) < self._stored_to[partition]:
            raise AdminError(
                "The session store was emptied or replaced by an older copy during the backup: run it again."
            )
        return stored

    def _stored(self, key: str, stored: ClientBacklog) -> Iterator[tuple[int, bytes, Headers]]:
        yield from ((message.offset, message.value, message.headers) for message in stored.messages)
        if self._store is None or not stored.unread:
            return
        partition = self._partition(key)

        def logged(offsets: Sequence[int]) -> Iterator[Message]:
            found = self._logs.queue_records(
                self._logs.topics.persisted, partition, offsets[0], offsets[-1] + 1
            )
            own = (record for record in found if record.client_id == key)
            return (
                record for record in own if isinstance(record, Message) and has_offset(offsets, record.offset)
            )

        for message in stored_or_logged(self._store, partition, key, stored.unread, logged):
            yield message.offset, message.value, list(message.headers)

    def _take_tail(self, key: str) -> Iterator[tuple[int, bytes, Headers]]:
        rows = self._scratch.execute("SELECT at, record FROM tail WHERE key = ? ORDER BY at", (key,))
        for at, record in rows:
            yield at, *msgspec.msgpack.decode(record, type=tuple[bytes, Headers])
        self._scratch.execute("DELETE FROM tail WHERE key = ?", (key,))

    def _fold(self, is_wanted: Callable[[Message | Event], bool]) -> None:
        topic = self._logs.topics.persisted
        for partition, end in self._logs.ends(topic).items():
            fold = PartitionFold(self._positions[partition])
            size = 0
            records = filter(is_wanted, self._logs.queue_records(topic, partition, fold.next_offset, end))
            for _, clients in groupby(records, attrgetter("offset")):
                fold.take_all(record := list(clients))
                size += memory_of(record)
                if size > _FOLDED_BYTES:
                    fold = PartitionFold(self._apply(fold, partition), fold.repeats)
                    size = 0
            fold.skip_to(end)
            self._positions[partition] = self._apply(fold, partition)

    def _apply(self, fold: PartitionFold, partition: int) -> Position:
        batch = fold.batch()
        scratch = self._scratch
        for key, changes in batch.clients.items():
            if changes.cleared is not None:
                self._cleared[key] = changes.cleared
                self._received.pop(key, None)
                scratch.execute("DELETE FROM tail WHERE key = ? AND at < ?", (key, changes.cleared))
            if changes.deleted:
                self._finished[key].update(at for at in changes.deleted if at < self._stored_to[partition])
                self._received[key] -= changes.deleted
            if changes.received:
                self._received[key] |= changes.received
            removed = ((key, at) for at in changes.deleted | changes.received)
            scratch.executemany("DELETE FROM tail WHERE key = ? AND at = ?", removed)
            added = (
                (key, at, msgspec.msgpack.encode((message.value, message.headers)))
                for at, message in changes.added.items()
            )
            scratch.executemany("INSERT INTO tail VALUES (?, ?, ?)", added)
        return batch.position


def _cleared_in(records: Iterable[Message | Event], offsets: range) -> BitMap64:
    found = ClearedMessages(offsets, is_shared)
    any(map(found.take, records))
    return found.offsets


def _messages_at(offsets: BitMap64, records: Iterable[Message | Event]) -> Iterator[Message]:
    messages = (record for record in records if isinstance(record, Message))
    return (message for message in messages if message.offset in offsets)


def _decoded(key: str, records: Iterable[tuple[int, bytes, Headers]]) -> Iterator[Message]:
    encoded = persisted_record.encode_key(key)
    found = (persisted_record.decode(at, encoded, value, headers) for at, value, headers in records)
    return (record for record in found if isinstance(record, Message))
