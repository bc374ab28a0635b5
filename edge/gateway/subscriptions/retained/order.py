"""Keeps a topic's retained copies and live messages from going backwards (I9). No I/O.

Both are compared by their position in `tbmq.msg.all`. The downlink delivers in that order, but a copy can be ahead of
it or behind it. For one subscriber:

* A copy is skipped only if the subscriber got its successor live. A message without RETAIN replaces nothing
  [MQTT-3.3.1-8]; `HeldMessages` keeps it behind the copy.
* After a copy for a new subscription, live messages that are not newer are dropped: they predate the SUBACK.
* If an existing subscription matches, a copy waits until the downlink has passed it: no live message may be lost.
"""

import heapq
from collections import OrderedDict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from weakref import WeakValueDictionary

from edge.gateway.matching.local import Subscription
from sluicemq.contracts.retained_record import is_later

_REMEMBERED = 10_000
"""(filter, topic) pairs whose newest live message with RETAIN is remembered, plus one per retained message."""


class Kind(Enum):
    """Why a copy is to be sent."""

    NEW = auto()
    """The subscription is new."""
    AGAIN = auto()
    """It replaces an existing one [MQTT-3.8.4-4]."""


class Decision(Enum):
    """What to do with a copy."""

    SEND = auto()
    SKIP = auto()
    """A message at least as new was delivered."""
    WAIT = auto()
    """Decide again after `when_decided`."""


@dataclass(slots=True)
class _Live:
    partition: int
    offset: int
    tick: int

    def is_after(self, partition: int, offset: int, moved_to: int | None) -> bool:
        """Whether it was published after the copy at this position."""
        return is_later((self.partition, self.offset), (partition, offset), moved_to)


class _Pin:
    evicted: _Live | None = None


class LiveOrder[Subscriber]:
    """Tracks the downlink's progress and its latest messages with RETAIN."""

    def __init__(self, published: Callable[[int, int], None] = lambda _partition, _offset: None) -> None:
        """`published` gets the position of each copy that is ahead, so that later subscriptions start after it."""
        self._published = published
        self._capacity = _REMEMBERED
        self._pins: WeakValueDictionary[tuple[str, str], _Pin] = WeakValueDictionary()
        self._reached: dict[int, int] = {}
        self._tick = 0
        self._live: OrderedDict[tuple[str, str], _Live] = OrderedDict()  # by filter and topic
        self._floors: dict[Subscriber, dict[str, tuple[int, int]]] = {}
        self._waiting: dict[int, list[tuple[int, int, Callable[[], None]]]] = {}  # heaps, by partition
        self._asking: dict[tuple[int, int], list[Callable[[], None]]] = {}  # by position
        self._number = 0

    @property
    def floors(self) -> int:
        """How many subscribers have a copy that is ahead of the downlink."""
        return len(self._floors)

    def now(self) -> int:
        """A logical timestamp."""
        self._tick += 1
        return self._tick

    def resize(self, retained_count: int) -> None:
        """Remember enough topics for a read of all retained messages."""
        self._capacity = _REMEMBERED + retained_count

    def pin(self, filter: str, topic: str) -> object:
        """Remember a topic's live messages while the result is referenced: a buffered copy may wait indefinitely."""
        return self._pins.setdefault((filter, topic), _Pin())

    def reached(self, partition: int, offset: int) -> None:
        """The downlink has delivered everything before this position of `tbmq.msg.all`."""
        if offset <= self._reached.get(partition, -1):
            return
        self._reached[partition] = offset
        if waiting := self._waiting.get(partition):
            while waiting and waiting[0][0] < offset:
                heapq.heappop(waiting)[2]()

    def admit[Held](
        self,
        partition: int,
        offset: int,
        filter: str,
        topic: str,
        is_retained: bool,
        holders: Mapping[Subscriber, Held],
    ) -> Mapping[Subscriber, Held]:
        """Record a live message that is no duplicate; returns the filter's holders that should get it."""
        if is_retained:
            self._live[filter, topic] = _Live(partition, offset, self.now())
            self._live.move_to_end((filter, topic))
            if len(self._live) > self._capacity:
                oldest, evicted = self._live.popitem(last=False)
                if (pin := self._pins.get(oldest)) is not None:
                    pin.evicted = evicted
        return self._above_floors(holders, topic, partition, offset) if self._floors else holders

    def delivered(self, partition: int, offset: int) -> None:
        """An admitted message was delivered; copies of it can follow."""
        if self._asking:
            self._ask_again(partition, offset)

    def _above_floors[Held](
        self, holders: Mapping[Subscriber, Held], topic: str, partition: int, offset: int
    ) -> Mapping[Subscriber, Held]:
        return {
            subscriber: held
            for subscriber, held in holders.items()
            if not self._is_below(subscriber, topic, partition, offset)
        }

    def _is_below(self, subscriber: Subscriber, topic: str, partition: int, offset: int) -> bool:
        floor = self._floors.get(subscriber, {}).get(topic)
        return floor is not None and floor[0] == partition and offset <= floor[1]

    def decide(
        self,
        kind: Kind,
        subscriber: Subscriber,
        since: int,
        filter: str,
        topic: str,
        partition: int,
        offset: int,
        predates: Callable[[int, int], bool] = lambda _partition, _offset: False,
        others: Mapping[str, Subscription] | None = None,
        moved_to: int | None = None,
    ) -> Decision:
        """What to do with a copy.

        Args:
            kind: The reason for the copy.
            subscriber: The recipient.
            since: When live delivery began (`now`).
            filter: Of the subscription.
            topic: Of the message.
            partition: Where it was published.
            offset: Its offset there.
            predates: Whether a partition and offset predate the subscription, which did not receive that message.
            others: The subscriber's other subscriptions that match the topic.
            moved_to: The topic's present partition, if that is another.
        """
        must_follow_downlink = kind is not Kind.NEW
        for name, other in (others or {}).items():
            live = self._live.get((name, topic))
            if (
                live
                and live.is_after(partition, offset, moved_to)
                and not other.is_newer_than(live.partition, live.offset)
            ):
                return Decision.SKIP
            if not other.is_newer_than(partition, offset):
                must_follow_downlink = True
        live = self._live.get((filter, topic))
        if live is None and (pin := self._pins.get((filter, topic))) is not None:
            live = pin.evicted
        if live is not None and not predates(live.partition, live.offset):
            is_same = (live.partition, live.offset) == (partition, offset)
            if kind is Kind.AGAIN and is_same:
                return Decision.SEND
            is_covered = is_same or live.is_after(partition, offset, moved_to)
            if is_covered and (kind is Kind.AGAIN or live.tick > since):
                return Decision.SKIP
        has_passed = self._reached.get(partition, -1) > offset
        if not must_follow_downlink or has_passed or self._is_below(subscriber, topic, partition, offset):
            return Decision.SEND
        return Decision.WAIT

    def when_decided(self, partition: int, offset: int, ask: Callable[[], None]) -> None:
        """Call back once, later, when the message at this position has arrived or the downlink has passed it."""
        asking = self._asking.setdefault((partition, offset), [])
        asking.append(ask)
        if len(asking) == 1:
            self._when_passed(partition, offset, partial(self._ask_again, partition, offset))

    def _ask_again(self, partition: int, offset: int) -> None:
        for ask in self._asking.pop((partition, offset), ()):
            ask()

    def _when_passed(self, partition: int, offset: int, passed: Callable[[], None]) -> None:
        self._number += 1
        heapq.heappush(self._waiting.setdefault(partition, []), (offset, self._number, passed))

    def sent(self, subscriber: Subscriber, topic: str, partition: int, offset: int) -> None:
        """A new subscription got a copy, and must not get live messages up to its position."""
        if self._reached.get(partition, -1) > offset:
            return
        self._published(partition, offset)
        floors = self._floors.setdefault(subscriber, {})
        floors[topic] = max(floors.get(topic, (partition, offset)), (partition, offset))
        self._when_passed(partition, offset, partial(self._lift, subscriber, topic, offset))

    def forget(self, subscriber: Subscriber) -> None:
        """A connection has ended."""
        self._floors.pop(subscriber, None)

    def _lift(self, subscriber: Subscriber, topic: str, offset: int) -> None:
        floors = self._floors.get(subscriber, {})
        if topic in floors and floors[topic][1] <= offset:
            del floors[topic]
            if not floors:
                del self._floors[subscriber]
