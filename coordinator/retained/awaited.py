"""Lets a read wait for the values that are on their way through the transformations (I9).

Such a publish is acknowledged before its value is stored. A client that subscribed at once would get the previous one.
So the publish's transaction leaves a notice in the retained log, and a read of that topic waits for the result.

If a transformation drops the message or changes its topic, a second notice ends the wait. A stopped router makes
neither, so a notice also lapses, and the read gets the previous value. The result is then sent like any that raced
with the SUBSCRIBE.
"""

import asyncio
import time
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from sluicemq.contracts.hooked_record import AWAITED_SECONDS, Notice
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.contracts.topic_index import TopicIndex


@dataclass(slots=True)
class _Reader:
    proceed: Callable[[], None]
    missing: int


@dataclass(slots=True, eq=False)
class _Awaited:
    notice: Notice
    lapses_at: float
    readers: list[_Reader] = field(default_factory=list)


class AwaitedValues:
    """Runs in the event loop."""

    def __init__(self, view: RetainedView) -> None:
        self._view = view
        self._by_topic: TopicIndex[deque[_Awaited]] = TopicIndex()
        self._by_age: OrderedDict[_Awaited, deque[_Awaited]] = OrderedDict()
        """Each with all of its topic."""
        self._timer: asyncio.TimerHandle | None = None

    def take(self, notice: Notice) -> None:
        """Apply a notice. The result may have been read first, from another partition of the log."""
        if notice.is_settled:
            self.settle(notice.topic, notice.partition, notice.offset)
            return
        stored = self._view.winner(notice.topic)
        if stored is not None and stored.partition == notice.partition and stored.offset >= notice.offset:
            return
        awaited = _Awaited(notice, time.monotonic() + AWAITED_SECONDS)
        if (of_topic := self._by_topic.get(notice.topic)) is None:
            of_topic = deque()
            self._by_topic.put(notice.topic, of_topic)
        of_topic.append(awaited)
        self._by_age[awaited] = of_topic
        if self._timer is None:
            self._lapse()

    def settle(self, topic: str, partition: int, offset: int) -> None:
        """The topic's messages up to this position of `tbmq.msg.all` have passed the transformations."""
        of_topic = self._by_topic.get(topic) if self._by_age else None
        while of_topic and of_topic[0].notice.partition == partition and of_topic[0].notice.offset <= offset:
            self._end_oldest(topic, of_topic)

    def after(self, filters: Iterable[str], proceed: Callable[[], None]) -> None:
        """Call back, perhaps at once, when the values that match these filters by now are stored or have lapsed."""
        found = (
            (of_topic for filter in filters for of_topic in self._by_topic.find(filter))
            if self._by_age
            else ()
        )
        matching = {awaited for of_topic in found for awaited in of_topic or ()}
        reader = _Reader(proceed, len(matching))
        for awaited in matching:
            awaited.readers.append(reader)
        if not matching:
            proceed()

    def stop(self) -> None:
        """Call nobody back."""
        if self._timer is not None:
            self._timer.cancel()

    def _end_oldest(self, topic: str, of_topic: deque[_Awaited]) -> None:
        awaited = of_topic.popleft()
        del self._by_age[awaited]
        if not of_topic:
            self._by_topic.remove(topic)
        for reader in awaited.readers:
            reader.missing -= 1
            if not reader.missing:
                # Later, because the log's position advances only after the batch that has the result.
                asyncio.get_running_loop().call_soon(reader.proceed)

    def _lapse(self) -> None:
        self._timer = None
        while self._by_age:
            oldest, of_topic = next(iter(self._by_age.items()))
            if (seconds := oldest.lapses_at - time.monotonic()) > 0:
                self._timer = asyncio.get_running_loop().call_later(seconds, self._lapse)
                return
            self._end_oldest(oldest.notice.topic, of_topic)
