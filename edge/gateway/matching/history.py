"""Decides which version of a persistent client's subscriptions applies to a message (ADR 18). No I/O.

A QoS 1 or 2 message comes by the downlink if it is delivered at QoS 0, and otherwise by the session's log. The router
chose before a change that the client has made since, so both paths judge it by its position in `tbmq.msg.all`:

    old subscriptions ──► start ──► either; the first path to deliver it wins ──► end ──► new subscriptions

A publish can get the old routes and still be appended after the end. Its `routes-version` header reveals that.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count, takewhile
from operator import attrgetter

from pyroaring import BitMap64

from contracts.publish_record import is_older_version, routes_version
from contracts.routed_record import Route, includes
from contracts.session_event import StoredChange, StoredHistory
from contracts.session_subscriptions import estimated_bytes
from contracts.shared_record import RecordHeaders
from contracts.wall_clock import epoch_ms
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.matching.overlaps import together

_SPARE = 1_000  # versions that are kept beyond two for each held filter (I10)
_STORED_BYTES, _STORED_POSITIONS = 64 << 10, 1_000  # they must fit in the session's record
IN_TRANSIT_MS = 600_000  # far longer than a working router needs
_ABSENT = Subscription(-1)
_NUMBERS = count()


@dataclass(slots=True, eq=False)
class Change:
    """Filters that changed together. Positions are offsets by partition of `tbmq.msg.all`."""

    start: tuple[int, ...]
    """Messages up to here were routed before it."""
    end: tuple[int, ...] | None = None
    """Later messages were appended after its records. None until that is known."""
    routes_version: tuple[int, ...] = ()
    """The lowest `routes-version` that has it, and all earlier changes."""
    number: int = field(default_factory=_NUMBERS.__next__)


class SubscriptionHistory:
    """The earlier versions of one session's subscriptions."""

    def __init__(self, stored: StoredHistory) -> None:
        self.changes: deque[Change] = deque()
        self._before: LocalSubscriptions[Change] = LocalSubscriptions()
        self._size, self._changed_at_ms = 0, stored.changed_at_ms
        self._taken: defaultdict[tuple[bool, int], BitMap64] = defaultdict(BitMap64)
        """By path and source partition, the offsets that it won."""
        for change in stored.changes:
            self.changes.append(Change(change.start, change.end, change.routes_version))
            for filter in change.added:
                self.add(filter, None)
            for one in change.before:
                self.add(one.filter, Subscription.of(one))
        for by_log, partition, offset in stored.taken:
            self._taken[by_log, partition].add(offset)

    @property
    def is_recent(self) -> bool:
        """Whether messages from before the last change may still be on their way to this node."""
        return epoch_ms() - self._changed_at_ms < IN_TRANSIT_MS

    def begin(self, start: tuple[int, ...], held: int) -> Change:
        """Begin a change of a client that holds so many filters."""
        while len(self.changes) > 1 and self._size + len(self.changes) > _SPARE + 2 * held:
            self._merge_oldest()
        self._changed_at_ms = epoch_ms()
        self.changes.append(Change(start))
        return self.changes[-1]

    def _merge_oldest(self) -> None:
        """Replace the two oldest changes with their summary."""
        summary = self._summary(self.changes[1])
        for change in (self.changes.popleft(), self.changes[0]):
            for filter in self._before.filters(change):
                self._before.remove(change, filter)
                self._size -= 1
        for one in summary.before:
            self._before.add(self.changes[0], one.filter, Subscription.of(one))
            self._size += 1

    def end(self, change: Change, end: tuple[int, ...], version: tuple[int, ...]) -> None:
        """End a change, and those before it."""
        for one in takewhile(lambda one: one.end is None, reversed(self.changes)):
            if one.number <= change.number:
                one.end, one.routes_version = end, version

    def add(self, filter: str, before: Subscription | None, *, is_removed: bool = False) -> None:
        """Add a filter to the latest change."""
        change = self.changes[-1]
        known = self._before.holders(filter).get(change)
        if known is None:
            self._before.add(change, filter, before or _ABSENT)
            self._size += 1
        elif known is _ABSENT and is_removed:
            self._before.remove(change, filter)
            self._size -= 1

    def highest_qos(self, filter: str) -> int:
        """Of a filter's earlier versions."""
        return max((one.qos for one in self._before.holders(filter).values()), default=0)

    def applicable(
        self,
        route: Route,
        headers: RecordHeaders,
        current: Mapping[str, Subscription],
        *,
        is_own: bool,
        by_log: bool,
    ) -> Mapping[str, Subscription]:
        """The subscriptions by which a path judges a QoS 1 or 2 message; empty if it is left to the other.

        Args:
            route: The message.
            headers: Of its record.
            current: The client's subscriptions that match it now.
            is_own: Whether the client published it.
            by_log: Whether the session's log is asking, or else the downlink.
        """
        if route.offset in self._taken.get((not by_log, route.partition), ()):
            return {}
        read = routes_version(headers)
        is_old = read is None and _has_qos_0(current) and (by_log or self.is_recent)
        if not (is_old or _may_precede(self.changes[-1], route, read)):
            return current
        oldest_by_path, is_in_log = {}, True
        for version in self._versions(route, read, current):
            is_in_log &= any(one.qos for one in version.values())  # even by a newer subscription
            if merged := together(version.values(), route.partition, route.offset, is_own=is_own):
                oldest_by_path[merged.subscription.qos > 0] = version
        if len(oldest_by_path) == 2:
            if is_in_log:
                return oldest_by_path[True] if by_log else {}
            self._taken[by_log, route.partition].add(route.offset)
        return oldest_by_path.get(by_log, {})

    def _versions(
        self, route: Route, read: Sequence[int] | None, version: Mapping[str, Subscription]
    ) -> Iterator[Mapping[str, Subscription]]:
        """Those by which the message may have been routed, newest first."""
        undone: defaultdict[Change, dict[str, Subscription]] = defaultdict(dict)
        for filter in self._before.matching(route.topic):
            for change, before in self._before.holders(filter).items():
                undone[change][filter] = before
        is_possible, may_be_older = True, read is None
        for change in sorted(undone, key=attrgetter("number"), reverse=True):
            may_precede = _may_precede(change, route, read)
            # Without the header, it was published while no persistent session subscribed at QoS 0.
            if not (may_precede or (may_be_older and _has_qos_0(version))):
                break
            if is_possible and not includes(change.start, route.partition, route.offset):
                yield version
                if not _has_qos_0(version):  # which explains the missing header, if it takes the message
                    position = route.partition, route.offset
                    may_be_older &= all(one.is_newer_than(*position) for one in version.values())
            version = {name: one for name, one in {**version, **undone[change]}.items() if one is not _ABSENT}
            is_possible = may_precede or any(one.qos for one in version.values())
        if is_possible:
            yield version

    def stored(self) -> StoredHistory:
        """For the session's next connection: the latest changes that fit, and a summary of the others."""
        changes: deque[StoredChange] = deque()
        room = _STORED_BYTES
        for change in reversed(self.changes):
            versions = [self._before.holders(one)[change].stored(one) for one in self._before.filters(change)]
            room -= sum(map(estimated_bytes, versions)) + len(repr(change))
            if room < 0:
                changes.appendleft(self._summary(change))
                break
            before = tuple(one for one in versions if one.qos != _ABSENT.qos)
            added = tuple(one.filter for one in versions if one.qos == _ABSENT.qos)
            changes.appendleft(StoredChange(change.start, change.end, before, added, change.routes_version))
        each = _STORED_POSITIONS // (len(self._taken) or 1) + 1
        taken = ((*key, offset) for key, offsets in self._taken.items() for offset in offsets[-each:])
        return StoredHistory(self._changed_at_ms, tuple(changes), tuple(taken))

    def _summary(self, last: Change) -> StoredChange:
        """Stands for a change and all before it: the log delivers what it has, at the highest QoS of that time."""
        earlier = takewhile(lambda one: one.number <= last.number, self.changes)
        levels = (
            self._before.holders(name)[one].qos for one in earlier for name in self._before.filters(one)
        )
        return StoredChange(last.start, last.end, (Subscription(max((1, *levels))).stored("#"),))


def _may_precede(change: Change, route: Route, read: Sequence[int] | None) -> bool:
    if change.end is None or includes(change.end, route.partition, route.offset):
        return True
    return read is not None and is_older_version(read, change.routes_version)


def _has_qos_0(subscriptions: Mapping[str, Subscription]) -> bool:
    return not all(one.qos for one in subscriptions.values())
