"""Decides which version of a persistent client's subscriptions applies to a message (ADR 18). No I/O.

A QoS 1 or 2 message comes by the downlink if it is delivered at QoS 0, and otherwise by the session's log. The router
chose before a change that the client has made since, so both paths ask `sluicemq.contracts.subscription_versions` which
subscriptions it may have had. If those allow either path, the first to bring the message delivers it.

A change stays until no message from its time is left. `Transitions` finds that out, and `HistoryRoom` bounds the size.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from itertools import count, takewhile
from operator import attrgetter

from pyroaring import BitMap64

from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.matching.overlaps import together
from sluicemq.contracts import json_text
from sluicemq.contracts.publish_record import routes_version
from sluicemq.contracts.routed_record import Route, includes
from sluicemq.contracts.session_event import StoredChange, StoredHistory
from sluicemq.contracts.shared_record import RecordHeaders
from sluicemq.contracts.subscription_versions import (
    MessageOrigin,
    has_qos_0,
    may_be_taken,
    possible_versions,
)
from sluicemq.contracts.typed_json import as_fields
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.topics import overlaps, shape_of

PUBLISH_MS = 120_000
"""By then, a publish that got its routes before a change is in `tbmq.msg.all`, or the router's table has the change."""
COMPARED = 20
"""Among more filters, one is assumed to overlap a filter with wildcards. That only records a needless change."""
_CHANGE_BYTES, _PARTITION_BYTES = 120, 50  # of a change's JSON, and of its offsets in one partition
_ABSENT = Subscription(-1)
_NUMBERS = count()

Done = Callable[[], None]


class DeliveryPath(Enum):
    """How a message reaches a persistent client's node. The values are those of `StoredHistory.taken`."""

    DOWNLINK = False
    LOG = True

    @property
    def other(self) -> DeliveryPath:
        """The path that may bring the same message."""
        return DeliveryPath(not self.value)


@dataclass(slots=True, eq=False)
class Change:
    """Filters that changed together. Positions are offsets by partition of `tbmq.msg.all`."""

    start: tuple[int, ...]
    """Messages up to here were routed before it."""
    end: tuple[int, ...] | None = None
    """Later messages were appended after its records. None until that is known."""
    routes_version: tuple[int, ...] = ()
    """The lowest `routes-version` that has it, and all earlier changes."""
    at_ms: int = 0
    """When it ended, or else began."""
    number: int = field(default_factory=_NUMBERS.__next__)


def stored_bytes(filter: str, before: Subscription | None) -> int:
    """What a filter's earlier version takes in the session's record."""
    stored = filter if before is None or before is _ABSENT else as_fields(before.stored(filter))
    return len(json_text.encode(stored)) + len(",")


class SubscriptionHistory:
    """The earlier versions of one session's subscriptions."""

    def __init__(self, stored: StoredHistory) -> None:
        self.changes: deque[Change] = deque()
        self.size = 0
        """About its bytes in the session's record."""
        self.write: Callable[[Done], None] = lambda done: done()
        """Gives `stored` to the session's owner, and calls back when that is durable."""
        self._writes_begun = 0
        self._writes_done = 0
        self._before: LocalSubscriptions[Change] = LocalSubscriptions()
        self._taken: defaultdict[tuple[DeliveryPath, int], BitMap64] = defaultdict(BitMap64)
        """By path and source partition, the offsets of the messages that it brought first on this connection."""
        self._bounds = set(stored.taken)
        """As `StoredHistory.taken`. The log's highest offsets of this connection are added when it is stored."""
        self._inherited = stored.taken
        for change in stored.changes:
            at_ms = change.at_ms or stored.changed_at_ms
            self._append(Change(change.start, change.end, change.routes_version, at_ms))
            for filter in change.added:
                self.add(filter, None)
            for subscription in change.before:
                self.add(subscription.filter, Subscription.of(subscription))

    def begin(self, start: tuple[int, ...]) -> Change:
        """Begin a change."""
        self._append(Change(start, at_ms=epoch_ms()))
        return self.changes[-1]

    def _append(self, change: Change) -> None:
        self.changes.append(change)
        self.size += _own_bytes(change)

    def end(self, change: Change, end: tuple[int, ...], version: tuple[int, ...]) -> None:
        """End a change, and those before it."""
        for open_change in takewhile(lambda latest: latest.end is None, reversed(self.changes)):
            if open_change.number <= change.number:
                self.size -= _own_bytes(open_change)
                open_change.end = end
                open_change.routes_version = version
                open_change.at_ms = epoch_ms()
                self.size += _own_bytes(open_change)

    def add(self, filter: str, before: Subscription | None, *, is_removed: bool = False) -> None:
        """Add a filter to the latest change."""
        change = self.changes[-1]
        known = self._before.holders(filter).get(change)
        if known is None:
            self._before.add(change, filter, before or _ABSENT)
            self.size += stored_bytes(filter, before)
        elif known is _ABSENT and is_removed:
            self._remove(change, filter)

    def _remove(self, change: Change, filter: str) -> None:
        self.size -= stored_bytes(filter, self._before.holders(filter)[change])
        self._before.remove(change, filter)

    def prune(self, finished_at_ms: int) -> None:
        """Drop the changes that have no messages left, given that all those published before this time are finished."""
        changes = self.changes
        while changes and changes[0].end is not None and changes[0].at_ms + PUBLISH_MS <= finished_at_ms:
            change = changes.popleft()
            self.size -= _own_bytes(change)
            for filter in self._before.filters(change):
                self._remove(change, filter)
        start = changes[0].start if changes else ()
        for (_, partition), taken in self._taken.items():
            if 0 <= partition < len(start):
                taken.remove_range(0, start[partition] + 1)
        self._bounds = {bound for bound in self._bounds if not includes(start, *bound[1:])}

    def store(self, done: Done = lambda: None) -> None:
        """Make it outlast the loss of this node."""
        self._writes_begun += 1

        def written() -> None:
            self._writes_done += 1
            done()

        self.write(written)

    def awaited_write(self) -> Callable[[], bool] | None:
        """None if every `store` is durable. Otherwise a function that tells whether the present ones are."""
        begun = self._writes_begun
        return None if self._writes_done == begun else lambda: self._writes_done >= begun

    def may_overlap(self, filter: str) -> bool:
        """Whether one of its changes may concern a topic of this filter."""
        if shape_of(filter) is None:
            return bool(self._before.holders(filter) or self._before.matching(filter))
        changed = (other for change in self.changes for other in self._before.view(change))
        return any(number == COMPARED or overlaps(filter, other) for number, other in enumerate(changed))

    def highest_qos(self, filter: str) -> int:
        """The highest QoS among the filter's earlier versions."""
        return max((earlier.qos for earlier in self._before.holders(filter).values()), default=0)

    def applicable(
        self,
        route: Route,
        headers: RecordHeaders,
        current: Mapping[str, Subscription],
        *,
        is_own: bool,
        path: DeliveryPath,
        was_sent: bool = False,
    ) -> Mapping[str, Subscription]:
        """The subscriptions by which a path judges a QoS 1 or 2 message; empty if it is left to the other path.

        The downlink delivers only after `awaited_write`, or another node would deliver the message again.

        Args:
            route: The message's topic and position.
            headers: The headers of the message's record.
            current: The client's subscriptions that match the message now.
            is_own: Whether the client published the message.
            path: The path that has brought the message.
            was_sent: Whether that path has sent it on an earlier connection.
        """
        if route.offset in self._taken.get((path.other, route.partition), ()):
            return {}
        message = MessageOrigin(route.partition, route.offset, routes_version(headers))
        if not self._may_predate_a_change(message, current, path):
            return current

        oldest_version: dict[DeliveryPath, Mapping[str, Subscription]] = {}
        oldest_start: tuple[int, ...] = ()
        is_surely_in_log = True
        for undone, version in possible_versions(message, current, self._changes_of(route.topic)):
            oldest_start = undone.start if undone else ()
            # Any subscription at QoS 1 or 2 puts the message into the log, even one that is newer than the message.
            if not any(subscription.qos > 0 for subscription in version.values()):
                is_surely_in_log = False
            merged = together(version.values(), route.partition, route.offset, is_own=is_own)
            if merged is not None:
                delivering_path = DeliveryPath.LOG if merged.subscription.qos > 0 else DeliveryPath.DOWNLINK
                oldest_version[delivering_path] = version

        if path in oldest_version and path.other in oldest_version:
            if is_surely_in_log:
                return oldest_version[path] if path is DeliveryPath.LOG else {}
            if not was_sent and may_be_taken(message, oldest_start, self._inherited, by_log=path.other.value):
                return {}
            self._take(message, path, oldest_start)
        return oldest_version.get(path, {})

    def _take(self, message: MessageOrigin, path: DeliveryPath, start: tuple[int, ...]) -> None:
        self._taken[path, message.partition].add(message.offset)
        if path is DeliveryPath.DOWNLINK and not may_be_taken(message, start, self._bounds, by_log=False):
            self._bounds.add((False, message.partition, message.offset))
            self.store()

    def _may_predate_a_change(
        self, message: MessageOrigin, current: Mapping[str, Subscription], path: DeliveryPath
    ) -> bool:
        latest = self.changes[-1]
        if message.may_precede(latest):
            return True
        # A missing header shows that the message is older than a subscription at QoS 0. The log can still have such
        # a message at any time, but the downlink only soon after the change.
        lacks_header = message.routes_version is None and has_qos_0(current)
        return lacks_header and (path is DeliveryPath.LOG or epoch_ms() < latest.at_ms + PUBLISH_MS)

    def _changes_of(self, topic: str) -> Iterator[tuple[Change, Mapping[str, Subscription | None]]]:
        """The changes of filters that match the topic, newest first, each with what those filters had before."""
        before: defaultdict[Change, dict[str, Subscription | None]] = defaultdict(dict)
        for filter in self._before.matching(topic):
            for change, subscription in self._before.holders(filter).items():
                before[change][filter] = None if subscription is _ABSENT else subscription
        for change in sorted(before, key=attrgetter("number"), reverse=True):
            yield change, before[change]

    def stored(self) -> StoredHistory:
        """The history for the session's next connection."""
        highest = {partition: offset for by_log, partition, offset in sorted(self._bounds) if by_log}
        for (path, partition), offsets in self._taken.items():
            if path is DeliveryPath.LOG and offsets:
                highest[partition] = max(highest.get(partition, -1), offsets.max())
        taken = [bound for bound in self._bounds if bound[0] is DeliveryPath.DOWNLINK.value]
        taken += [(True, partition, offset) for partition, offset in highest.items()]
        changes = tuple(map(self._stored, self.changes))
        return StoredHistory(self.changes[-1].at_ms, changes, tuple(sorted(taken)))

    def _stored(self, change: Change) -> StoredChange:
        versions = {filter: self._before.holders(filter)[change] for filter in self._before.view(change)}
        before = tuple(
            earlier.stored(filter) for filter, earlier in versions.items() if earlier is not _ABSENT
        )
        added = tuple(filter for filter, earlier in versions.items() if earlier is _ABSENT)
        return StoredChange(change.start, change.end, before, added, change.routes_version, change.at_ms)


def _own_bytes(change: Change) -> int:
    partitions = max(len(change.start), len(change.end or ()), len(change.routes_version))
    return _CHANGE_BYTES + _PARTITION_BYTES * partitions
