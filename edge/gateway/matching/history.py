"""Decides which version of a persistent client's subscriptions applies to a message (ADR 18). No I/O.

A QoS 1 or 2 message comes by the downlink if it is delivered at QoS 0, and otherwise by the session's log. The router
chose before a change that the client has made since, so both paths ask `sluicemq.contracts.subscription_versions` which
subscriptions it may have had. If those allow either path, the first to bring the message delivers it.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from itertools import count, takewhile
from operator import attrgetter

from pyroaring import BitMap64

from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.matching.overlaps import together
from sluicemq.contracts.publish_record import routes_version
from sluicemq.contracts.routed_record import Route
from sluicemq.contracts.session_event import StoredChange, StoredHistory
from sluicemq.contracts.session_subscriptions import estimated_bytes
from sluicemq.contracts.shared_record import RecordHeaders
from sluicemq.contracts.subscription_versions import MessageOrigin, has_qos_0, possible_versions
from sluicemq.contracts.wall_clock import epoch_ms

_SPARE = 1_000  # versions that are kept beyond two for each held filter (I10)
_STORED_BYTES, _STORED_POSITIONS = 64 << 10, 1_000  # they must fit in the session's record
IN_TRANSIT_MS = 600_000  # far longer than a working router needs
_ABSENT = Subscription(-1)
_NUMBERS = count()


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
    number: int = field(default_factory=_NUMBERS.__next__)


class SubscriptionHistory:
    """The earlier versions of one session's subscriptions."""

    def __init__(self, stored: StoredHistory) -> None:
        self.changes: deque[Change] = deque()
        self._before: LocalSubscriptions[Change] = LocalSubscriptions()
        self._size = 0
        self._changed_at_ms = stored.changed_at_ms
        self._taken: defaultdict[tuple[DeliveryPath, int], BitMap64] = defaultdict(BitMap64)
        """By path and source partition, the offsets of the messages that the path brought first."""
        for change in stored.changes:
            self.changes.append(Change(change.start, change.end, change.routes_version))
            for filter in change.added:
                self.add(filter, None)
            for subscription in change.before:
                self.add(subscription.filter, Subscription.of(subscription))
        for path, partition, offset in stored.taken:
            self._taken[DeliveryPath(path), partition].add(offset)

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
        for subscription in summary.before:
            self._before.add(self.changes[0], subscription.filter, Subscription.of(subscription))
            self._size += 1

    def end(self, change: Change, end: tuple[int, ...], version: tuple[int, ...]) -> None:
        """End a change, and those before it."""
        for open_change in takewhile(lambda latest: latest.end is None, reversed(self.changes)):
            if open_change.number <= change.number:
                open_change.end = end
                open_change.routes_version = version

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
    ) -> Mapping[str, Subscription]:
        """The subscriptions by which a path judges a QoS 1 or 2 message; empty if it is left to the other path.

        Args:
            route: The message's topic and position.
            headers: The headers of the message's record.
            current: The client's subscriptions that match the message now.
            is_own: Whether the client published the message.
            path: The path that has brought the message.
        """
        if route.offset in self._taken.get((path.other, route.partition), ()):
            return {}
        message = MessageOrigin(route.partition, route.offset, routes_version(headers))
        if not self._may_predate_a_change(message, current, path):
            return current

        oldest_version: dict[DeliveryPath, Mapping[str, Subscription]] = {}
        is_surely_in_log = True
        for _, version in possible_versions(message, current, self._changes_of(route.topic)):
            # Any subscription at QoS 1 or 2 puts the message into the log, even one that is newer than the message.
            if not any(subscription.qos > 0 for subscription in version.values()):
                is_surely_in_log = False
            merged = together(version.values(), route.partition, route.offset, is_own=is_own)
            if merged is not None:
                delivering_path = DeliveryPath.LOG if merged.subscription.qos > 0 else DeliveryPath.DOWNLINK
                oldest_version[delivering_path] = version

        if path in oldest_version and path.other in oldest_version:
            if not is_surely_in_log:
                # The first path to bring it delivers it.
                self._taken[path, route.partition].add(route.offset)
            elif path is DeliveryPath.DOWNLINK:
                return {}
        return oldest_version.get(path, {})

    def _may_predate_a_change(
        self, message: MessageOrigin, current: Mapping[str, Subscription], path: DeliveryPath
    ) -> bool:
        if message.may_precede(self.changes[-1]):
            return True
        # A missing header shows that the message is older than a subscription at QoS 0. The log can still have such
        # a message at any time, but the downlink only soon after the change.
        lacks_header = message.routes_version is None and has_qos_0(current)
        return lacks_header and (path is DeliveryPath.LOG or self.is_recent)

    def _changes_of(self, topic: str) -> Iterator[tuple[Change, Mapping[str, Subscription | None]]]:
        """The changes of filters that match the topic, newest first, each with what those filters had before."""
        before: defaultdict[Change, dict[str, Subscription | None]] = defaultdict(dict)
        for filter in self._before.matching(topic):
            for change, subscription in self._before.holders(filter).items():
                before[change][filter] = None if subscription is _ABSENT else subscription
        for change in sorted(before, key=attrgetter("number"), reverse=True):
            yield change, before[change]

    def stored(self) -> StoredHistory:
        """The history for the session's next connection: the latest changes that fit, and a summary of the others."""
        changes: deque[StoredChange] = deque()
        room = _STORED_BYTES
        for change in reversed(self.changes):
            versions = [earlier.stored(filter) for filter, earlier in self._versions_before(change)]
            room -= sum(map(estimated_bytes, versions)) + len(repr(change))
            if room < 0:
                changes.appendleft(self._summary(change))
                break
            before = tuple(version for version in versions if version.qos != _ABSENT.qos)
            added = tuple(version.filter for version in versions if version.qos == _ABSENT.qos)
            changes.appendleft(StoredChange(change.start, change.end, before, added, change.routes_version))
        per_partition = _STORED_POSITIONS // (len(self._taken) or 1) + 1
        taken = tuple(
            (path.value, partition, offset)
            for (path, partition), offsets in self._taken.items()
            for offset in offsets[-per_partition:]
        )
        return StoredHistory(self._changed_at_ms, tuple(changes), taken)

    def _summary(self, last: Change) -> StoredChange:
        """Stands for a change and all before it: the log delivers what it has, at the highest QoS of that time."""
        summarized = takewhile(lambda change: change.number <= last.number, self.changes)
        levels = (earlier.qos for change in summarized for _, earlier in self._versions_before(change))
        everything = Subscription(qos=max((1, *levels))).stored("#")
        return StoredChange(last.start, last.end, before=(everything,))

    def _versions_before(self, change: Change) -> Iterator[tuple[str, Subscription]]:
        for filter in self._before.filters(change):
            yield filter, self._before.holders(filter)[change]
