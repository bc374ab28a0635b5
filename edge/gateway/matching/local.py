"""The subscriptions of this node's clients, by filter. No I/O.

A routed record names its filter, so delivery is one lookup. Finding all filters of a topic takes one per shape in use.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from types import MappingProxyType

from sluicemq.contracts import session_event
from sluicemq.contracts.routed_record import includes
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.topics import Shape, candidate_keys, shape_of

_NOBODY: Mapping[object, Subscription]
_CACHED_TOPICS = 10_000  # topics whose matches are cached until a filter is added or removed
_LONGEST_CACHED = 512  # characters of such a topic, which bounds the cache to a few MB


@lru_cache
def _shared(floors: tuple[int, ...]) -> tuple[int, ...]:
    """One object for equal offsets, which subscriptions that were made together have."""
    return floors


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class Subscription:
    """A client's subscription options for one filter."""

    qos: int
    """Maximum QoS granted."""
    no_local: bool = False
    """Skip the client's own publishes."""
    retain_as_published: bool = False
    """Keep the RETAIN flag as published."""
    subscription_id: int | None = None
    """The MQTT 5 Subscription Identifier."""
    floors: tuple[int, ...] = ()
    """The highest known offset of each partition of `tbmq.msg.all` when the client subscribed. Messages up to there
    predate the subscription."""
    by_administrator: bool = False
    """Whether an administrator created it, which exempts it from quotas and denied filters."""
    retain_handling: int = field(default=0, compare=False)
    """As in its records. It has no effect after the SUBSCRIBE, so another value is no change to delivery."""

    @classmethod
    def of(cls, stored: session_event.Subscription) -> Subscription:
        """The options of a session's subscription."""
        return cls(
            stored.qos,
            stored.no_local,
            stored.retain_as_published,
            stored.subscription_id,
            _shared(stored.floors),
            stored.by_administrator,
            stored.retain_handling,
        )

    def stored(self, filter: str) -> session_event.Subscription:
        """The reverse of `of`."""
        return session_event.Subscription(
            filter,
            self.qos,
            self.no_local,
            self.retain_as_published,
            self.retain_handling,
            self.subscription_id,
            self.floors,
            self.by_administrator,
        )

    def is_newer_than(self, partition: int, offset: int) -> bool:
        """Whether the message at this position in `tbmq.msg.all` predates the subscription."""
        return includes(self.floors, partition, offset)


FindSubscriptions = Callable[[str | None, str], Mapping[str, Subscription]]
"""`LocalSubscriptions.counting` for one client."""

_NOBODY = MappingProxyType({})


class LocalSubscriptions[Subscriber]:
    """Filter → subscriber → subscription, and each subscriber's filters."""

    def __init__(self) -> None:
        self._by_filter: dict[str, dict[Subscriber, Subscription]] = {}
        self._filters: dict[Subscriber, set[str]] = {}
        self._shapes: Counter[Shape] = Counter()
        self._matching: dict[str, tuple[str, ...]] = {}
        self._group_listeners: list[Callable[[Subscriber, str], None]] = []
        self.additions = 0

    def __len__(self) -> int:
        return sum(map(len, self._by_filter.values()))

    def add(self, subscriber: Subscriber, filter: str, subscription: Subscription) -> bool:
        """Add or replace [MQTT-3.8.4-3]; True when no local client held the filter before."""
        holders = self._by_filter.get(filter)
        first = holders is None
        if holders is None:
            holders = self._by_filter[filter] = {}
            self._index(filter, 1)
        holders[subscriber] = subscription
        self.additions += 1
        self._filters.setdefault(subscriber, set()).add(filter)
        return first

    def on_group_left(self, listener: Callable[[Subscriber, str], None]) -> None:
        """Call back with the subscriber and the filter of each shared subscription that is removed."""
        self._group_listeners.append(listener)

    def holds(self, subscriber: Subscriber, filter: str) -> bool:
        """Whether the subscriber has exactly this filter."""
        return filter in self._filters.get(subscriber, ())

    def remove(self, subscriber: Subscriber, filter: str) -> bool:
        """Remove one the subscriber holds; True when no local client holds the filter any more."""
        filters = self._filters[subscriber]
        filters.remove(filter)
        if not filters:
            del self._filters[subscriber]
        holders = self._by_filter[filter]
        del holders[subscriber]
        if not holders:
            del self._by_filter[filter]
            self._index(filter, -1)
        for listener in self._group_listeners if is_group(filter) else ():
            listener(subscriber, filter)
        return not holders

    def filters(self, subscriber: Subscriber) -> list[str]:
        """A copy of one subscriber's filters."""
        return list(self._filters.get(subscriber, ()))

    def view(self, subscriber: Subscriber) -> Collection[str]:
        """One subscriber's filters without copying them; valid until they change."""
        return self._filters.get(subscriber, ())

    def holders(self, filter: str) -> Mapping[Subscriber, Subscription]:
        """The local subscribers of a filter."""
        return self._by_filter.get(filter, _NOBODY)  # type: ignore[arg-type]

    def matching(self, topic: str) -> tuple[str, ...]:
        """The filters that are held here and match a topic, excluding share groups."""
        found = self._matching.get(topic)
        if found is None:
            keys = () if is_group(topic) else candidate_keys(topic, self._shapes)
            found = tuple(key for key in keys if key in self._by_filter)
            if len(topic) <= _LONGEST_CACHED:
                if len(self._matching) >= _CACHED_TOPICS:
                    self._matching.clear()
                self._matching[topic] = found
        return found

    def counting(self, subscriber: Subscriber, topic: str | None, filter: str) -> Mapping[str, Subscription]:
        """A subscriber's subscriptions that match a message, by filter.

        Args:
            subscriber: The recipient.
            topic: The message's topic, or None to consider only `filter`.
            filter: That of the routed record. A shared filter counts alone; any other stands for all that match.
        """
        filters = (filter,) if topic is None or is_group(filter) else self.matching(topic)
        found = {}
        for matched in filters:
            if (subscription := self.holders(matched).get(subscriber)) is not None:
                found[matched] = subscription
        return found

    def _index(self, filter: str, change: int) -> None:
        """Count an added or removed filter."""
        self._matching.clear()
        shape = None if is_group(filter) else shape_of(filter)
        if shape is not None:
            self._shapes[shape] += change
            if not self._shapes[shape]:
                del self._shapes[shape]
