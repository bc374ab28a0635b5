"""Folds `tbmq.msg.persisted` into each client's ordered, deduplicated queue of unacknowledged messages.

Coordinators and the sink share these rules, so the store's state at an offset plus the rest of the log equals a fold of
the whole log. There is no I/O and no clock.

A message is *pending* (send PUBLISH), *received* (got a PUBREC; send only PUBREL) or complete. Replaying records is
idempotent, because the last record about an offset determines its state.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from json.encoder import encode_basestring

import msgspec
from pyroaring import BitMap64

from sluicemq.contracts import json_text
from sluicemq.contracts.duplicates import UnflaggedDuplicates
from sluicemq.contracts.overflow import NO_SETTLEMENT, Settlement
from sluicemq.contracts.persisted_record import ACKNOWLEDGEMENTS, Event, EventKind, Message
from sluicemq.contracts.retained_record import is_copy
from sluicemq.contracts.sharing import SMALLEST_BODY
from sluicemq.formats.errors import RecordError
from sluicemq.formats.topics import SHARE_PREFIX

_NO_GROUP = ""  # represents all of a client's non-shared filters


class Repeats:
    """Detects duplicates in one partition, which router replays and overlapping generations produce.

    Records from one source partition arrive in source order. A record below the highest source offset is therefore a
    duplicate. One at that offset is a duplicate if its client was already seen there: the router writes a record per
    matching filter, and only the first counts (ADR 18). A share group's delivery is a separate message, tracked
    by (client, group). Copies of retained messages do not come from the router and are never duplicates.

    Pass in every message of the partition, including those for other clients.
    """

    def __init__(self) -> None:
        self._highest: dict[int, int] = {}
        self._seen: dict[int, dict[str, set[str]]] = {}
        """By source partition and group, the client ids. The group is empty for non-shared filters."""

    @property
    def highest(self) -> Mapping[int, int]:
        """The highest source offset seen, by source partition."""
        return self._highest

    def is_repeat(self, source_partition: int, source_offset: int, client_id: str, filter: str) -> bool:
        """Record a message; returns whether it is a duplicate."""
        if is_copy(source_partition):
            return False
        highest = self._highest.get(source_partition, -1)
        if source_offset > highest:
            self._highest[source_partition] = source_offset
            self._seen[source_partition] = {_group_of(filter): {client_id}}
            return False
        if source_offset < highest or source_offset < 0:
            return True
        seen = self._seen[source_partition].setdefault(_group_of(filter), set())
        if client_id in seen:
            return True
        seen.add(client_id)
        return False

    def new_recipients(self, message: Message, clients: frozenset[str]) -> frozenset[str]:
        """`is_repeat` for all clients of a list record; returns those for which it is no duplicate."""
        source = message.source_partition
        offset = message.source_offset
        if is_copy(source):
            return clients
        highest = self._highest.get(source, -1)
        if offset < max(highest, 0):
            return frozenset()
        if offset > highest:
            self._highest[source] = offset
            self._seen[source] = {}
        seen = self._seen[source].setdefault(_group_of(message.filter), set())
        new = clients if seen.isdisjoint(clients) else clients - seen
        seen |= new
        return new

    def passed(self, source_partition: int, source_offset: int) -> None:
        """A router's marker shows that it has written all earlier messages. This forgets a broadcast's recipients."""
        seen = self._seen.get(source_partition, {}).get(_NO_GROUP, ())
        if len(seen) > 1 and source_offset > self._highest[source_partition]:
            self._highest[source_partition] += 1
            self._seen[source_partition] = {}

    def has_highest(self, source_partition: int, client_id: str) -> bool:
        """Whether a client got the message at the highest offset through a non-shared filter."""
        return client_id in self._seen[source_partition].get(_NO_GROUP, ())

    def include(self, other: Repeats) -> None:
        """Merge another state into this one. The higher offset of each source partition wins."""
        for source, highest in other._highest.items():
            mine = self._highest.get(source, -1)
            if highest > mine:
                self._highest[source] = highest
                self._seen[source] = {}
            if highest >= mine:
                for group, clients in other._seen[source].items():
                    self._seen[source].setdefault(group, set()).update(clients)

    def to_json(self) -> str:
        """The state as text: {"marks": {source partition: offset}, "seen": {client: {source partition: [group]}}}.

        The group is empty for non-shared filters. Equal states give equal text.
        """
        seen: dict[str, dict[str, list[str]]] = {}
        for source, groups in sorted(self._seen.items()):
            name = str(source)
            for group, clients in sorted(groups.items()):
                earlier = {client_id: seen[client_id] for client_id in seen.keys() & clients}
                seen |= dict.fromkeys(sorted(clients), {name: [group]})  # noqa: RUF024 - lines are never changed
                seen |= {
                    client_id: line | {name: [*line.get(name, ()), group]}
                    for client_id, line in earlier.items()
                }
        marks = {str(source): offset for source, offset in sorted(self._highest.items())}
        return json_text.encode({"marks": marks, "seen": dict(sorted(seen.items()))}).decode()

    @classmethod
    def from_json(cls, text: str) -> Repeats:
        """Parse the output of `to_json`.

        Raises:
            RecordError: It is malformed.
        """
        found = cls()
        try:
            marks, lines = split_repeats(text)
            for source, offset in json_text.load(marks.encode()).items():
                found._highest[int(source)] = int(offset)
                found._seen[int(source)] = {}
            by_line = defaultdict[str, list[str]](list)  # a broadcast's recipients have the same
            for client_id, line in lines.items():
                by_line[line].append(client_id)
            for line, clients in by_line.items():
                for source, groups in json_text.load(line.encode()).items():
                    for group in groups:
                        found._seen[int(source)].setdefault(str(group), set()).update(clients)
        except (
            msgspec.DecodeError,
            ValueError,
            KeyError,
            TypeError,
            AttributeError,
            OverflowError,
            RecursionError,
        ):
            raise RecordError("the deduplication state is not JSON with marks and seen") from None
        return found


def _group_of(filter: str) -> str:
    """The filter's part of the deduplication key: the share group, if any."""
    return filter if filter.startswith(SHARE_PREFIX) else _NO_GROUP


class _SplitRepeats(msgspec.Struct):
    marks: msgspec.Raw
    seen: dict[str, msgspec.Raw]


_SPLIT_REPEATS = msgspec.json.Decoder(_SplitRepeats)


def split_repeats(text: str) -> tuple[str, dict[str, str]]:
    """Split `Repeats.to_json` into the offsets and the per-client entries.

    The entries are large after a fan-out to 100,000 clients, and loading one client needs only its own.
    """
    state = _SPLIT_REPEATS.decode(text)
    return str(state.marks, "utf-8"), {
        client_id: str(seen, "utf-8") for client_id, seen in state.seen.items()
    }


def join_repeats(marks: str, seen: Mapping[str, str]) -> str:
    """The inverse of `split_repeats`, for the clients in `seen`."""
    lines = ",".join(f"{encode_basestring(client_id)}:{seen[client_id]}" for client_id in sorted(seen))
    return f'{{"marks":{marks},"seen":{{{lines}}}}}'


@dataclass(frozen=True, slots=True)
class Position:
    """A reader's position in a partition of `tbmq.msg.persisted`."""

    next_offset: int
    """The next offset to read."""
    repeats: str
    """`Repeats.to_json()` at that offset."""
    duplicates: str = ""
    """`UnflaggedDuplicates.to_json()` at that offset."""


def has_offset(offsets: Sequence[int], offset: int) -> bool:
    """Whether an offset is among ascending ones."""
    index = bisect_left(offsets, offset)
    return index < len(offsets) and offsets[index] == offset


def is_shared(message: Message) -> bool:
    """Whether a share group has given it to its member."""
    return message.is_shared


class UnfinishedMessages:
    """Finds the wanted messages within some offsets that still need a PUBLISH. It keeps only their offsets."""

    def __init__(self, within: range, is_wanted: Callable[[Message], bool]) -> None:
        """It leaves out the duplicates that are flagged, or whose original it gets."""
        self._within = within
        self._is_wanted = is_wanted
        self._open = BitMap64()
        self._repeats = Repeats()

    @property
    def offsets(self) -> BitMap64:
        """Theirs."""
        return self._open

    def take(self, record: Message | Event) -> bool:
        """Apply their client's next record. Returns True once no later record can change the result."""
        if isinstance(record, Message):
            self._add(record)
        elif record.kind is EventKind.CLEARED:
            self._clear(record.offset)
        elif record.kind is EventKind.DUPLICATES:
            self._remove_flagged(record.offsets)
        elif record.kind in ACKNOWLEDGEMENTS:
            for offset in record.offsets:
                self._open.discard(offset)
        return record.offset >= self._within.stop - 1 and not self._open

    def _add(self, message: Message) -> None:
        if message.offset not in self._within or not self._is_wanted(message):
            return
        source = message.source_partition
        if not self._repeats.is_repeat(source, message.source_offset, message.client_id, message.filter):
            self._open.add(message.offset)

    def _remove_flagged(self, offsets: Sequence[int]) -> None:
        """Most are other clients', and many searches can get the same event. So it goes through its own instead."""
        if offsets:
            own = takewhile(lambda at: at <= offsets[-1], self._open.iter_equal_or_larger(offsets[0]))
            self._open -= BitMap64([at for at in own if has_offset(offsets, at)])

    def _clear(self, _offset: int) -> None:
        self._open.clear()


class ClearedMessages(UnfinishedMessages):
    """Finds those that a `cleared` event has removed from the queue, and that nobody has finished since."""

    _cleared_below = 0

    @property
    def offsets(self) -> BitMap64:
        """Theirs."""
        return offsets_within(self._open, range(self._cleared_below))

    def _clear(self, offset: int) -> None:
        self._cleared_below = offset


def offsets_within(offsets: BitMap64, wanted: range) -> BitMap64:
    """A copy without those outside a range. Its cost does not depend on their number."""
    within = offsets.copy()
    within.remove_range(0, wanted.start)
    if within:
        within.remove_range(wanted.stop, within.max() + 1)
    return within


@dataclass(slots=True)
class ClientChanges:
    """What a batch changes for one client, to be applied in this order: deleted, cleared, received, added."""

    cleared: int | None = None
    """Delete all messages and PUBREC markers below this offset."""
    deleted: set[int] = field(default_factory=set)
    """Completed messages and PUBREC markers from earlier batches."""
    received: set[int] = field(default_factory=set)
    """Offsets that get a PUBREC marker, which replaces any stored message."""
    added: dict[int, Message] = field(default_factory=dict)
    """New messages by offset, ascending."""
    settlement: Settlement = NO_SETTLEMENT
    counts_cleared: bool = False
    """Whether the stored messages that `cleared` deletes are a session's loss."""
    discarded: set[int] = field(default_factory=set)
    """The messages of this batch that are such a loss. They were never stored."""
    trim_below: int = 0
    """Finally trim the messages below this offset, even if the queue is within the limit."""

    @property
    def has_events(self) -> bool:
        """Whether it does more than add messages."""
        return (
            self.cleared is not None
            or bool(self.deleted or self.received)
            or self.settlement != NO_SETTLEMENT
        )

    def __bool__(self) -> bool:
        return self.has_events or bool(self.added or self.trim_below)


@dataclass(frozen=True, slots=True)
class PartitionBatch:
    """The store changes for an offset range of one partition, applied in one transaction."""

    expected: Position | None
    """The position that the store must have before the batch; None for a new partition."""
    position: Position
    """The store's position after the batch."""
    clients: Mapping[str, ClientChanges]
    """Changes by client id; clients without any are left out."""
    smallest_body: int = SMALLEST_BODY
    """The store shares payloads and headers from this size on."""
    log_start: int = 0
    """Retention has deleted the log before this offset, so the store has the only copy of such a message."""

    @property
    def begins(self) -> int | None:
        """The offset of `expected`; None for a new partition."""
        return self.expected.next_offset if self.expected else None

    def repeats_changes(self) -> tuple[str, dict[str, str], list[str]]:
        """As `split_repeats`, but only the entries that differ from `expected`, and then the clients that lose theirs.

        A broadcast leaves an entry for each recipient, which later batches must not pay for.
        """
        state = _SPLIT_REPEATS.decode(self.position.repeats)
        before = _SPLIT_REPEATS.decode(self.expected.repeats).seen if self.expected else {}
        changed = {
            client_id: str(line, "utf-8")
            for client_id, line in state.seen.items()
            if before.pop(client_id, None) != line
        }
        return str(state.marks, "utf-8"), changed, list(before)


class PartitionFold:
    """Folds an offset range of one partition into a `PartitionBatch`.

    A message that is acknowledged within the range never appears in the batch.
    """

    def __init__(self, start: Position | None, repeats: Repeats | None = None) -> None:
        """`repeats` is that of the fold that has ended at `start`, which saves parsing it."""
        self.start = start
        """The store's position; None for a new partition."""
        self.next_offset = start.next_offset if start else 0
        """Everything before this offset is folded."""
        self.repeats = repeats or (Repeats.from_json(start.repeats) if start else Repeats())
        """The deduplication state at `next_offset`."""
        self.duplicates = UnflaggedDuplicates(start.duplicates if start else "")
        """Those before `next_offset`."""
        self.clients: dict[str, ClientChanges] = {}
        """Changes so far."""
        self.repeated = 0
        """The number of duplicates skipped."""

    def take(self, record: Message | Event) -> None:
        """Fold the next record. Records before `next_offset` are skipped."""
        self.take_all((record,))

    def take_all(self, records: Sequence[Message | Event]) -> None:
        """The same for all clients of one record."""
        if not records or (first := records[0]).offset < self.next_offset:
            return
        self.next_offset = first.offset + 1
        if isinstance(first, Event) and first.kind is EventKind.DUPLICATES:
            self.duplicates.flagged((record.client_id for record in records), first)
            return
        repeated_before = self.repeated
        for record in records:
            self._take(record)
        if self.repeated > repeated_before:
            recipients = frozenset(record.client_id for record in records)
            new = frozenset(name for name in recipients if self._has_added(name, first.offset))
            self.duplicates.add_list(first.offset, recipients, new)

    def _has_added(self, client_id: str, offset: int) -> bool:
        return client_id in self.clients and offset in self.clients[client_id].added

    def _take(self, record: Message | Event) -> None:
        if isinstance(record, Message):
            if self.repeats.is_repeat(
                record.source_partition, record.source_offset, record.client_id, record.filter
            ):
                self.repeated += 1
            else:
                self._of(record.client_id).added[record.offset] = record
        elif record.kind is EventKind.CLEARED:
            self._clear(self._of(record.client_id), record)
        elif record.kind is EventKind.DROPPED:
            changes = self._of(record.client_id)
            changes.settlement = changes.settlement.including(record.offsets)
        elif record.kind is EventKind.TRIMMED:
            changes = self._of(record.client_id)
            changes.trim_below = max(changes.trim_below, *record.offsets)
        else:
            self._finish(self._of(record.client_id), record)

    def skip_to(self, next_offset: int) -> None:
        """Advance past malformed records or a gap in the log."""
        self.next_offset = max(self.next_offset, next_offset)

    def batch(self, smallest_body: int = SMALLEST_BODY, log_start: int = 0) -> PartitionBatch:
        """The result. Do not use the fold afterwards."""
        changed = {client_id: changes for client_id, changes in self.clients.items() if changes}
        position = Position(self.next_offset, self.repeats.to_json(), self.duplicates.to_json())
        return PartitionBatch(self.start, position, changed, smallest_body, log_start)

    def _of(self, client_id: str) -> ClientChanges:
        changes = self.clients.get(client_id)
        if changes is None:
            changes = self.clients[client_id] = ClientChanges()
        return changes

    @property
    def _stored_below(self) -> int:
        return self.start.next_offset if self.start else 0

    def _finish(self, changes: ClientChanges, event: Event) -> None:
        stored_below = self._stored_below
        if changes.discarded:
            changes.discarded.difference_update(event.offsets)
        for offset in event.offsets:
            changes.added.pop(offset, None)
            if event.kind is EventKind.RECEIVED:
                changes.received.add(offset)
                changes.deleted.discard(offset)
                continue
            changes.received.discard(offset)
            if offset < stored_below:
                changes.deleted.add(offset)

    def _clear(self, changes: ClientChanges, event: Event) -> None:
        if changes.cleared is None:
            changes.counts_cleared = event.is_counted
        changes.cleared = event.offset
        if event.is_counted:
            changes.discarded.update(changes.added)
        # Messages that reached the client stay listed, so that they are not counted with the rest.
        changes.deleted.update(offset for offset in changes.received if offset < self._stored_below)
        changes.received.clear()
        changes.added.clear()
