"""Lets a read wait for the values that are on their way through the transformations (I9).

Such a publish is acknowledged before its value is stored. A client that subscribed at once would get the previous one.
So the publish's transaction leaves a notice in the retained log, and a read of that topic waits for the result.

A message that a transformation drops has no result, and a stopped router makes none. So a notice lapses, and the
read gets the previous value. If the result comes after all, it is sent like any that raced with the SUBSCRIBE.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from contracts.hooked_record import AWAITED_SECONDS, Notice
from contracts.retained_view import RetainedView
from contracts.topic_index import TopicIndex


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
        self._by_topic: TopicIndex[list[_Awaited]] = TopicIndex()
        self._by_age: deque[_Awaited] = deque()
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
            self._by_topic.put(notice.topic, [awaited])
        else:
            of_topic.append(awaited)
        self._by_age.append(awaited)
        if self._timer is None:
            self._lapse()

    def settle(self, topic: str, partition: int, offset: int) -> None:
        """The topic's messages up to this position of `tbmq.msg.all` have passed the transformations."""
        if self._by_age:
            self._end(topic, lambda notice: notice.partition == partition and notice.offset <= offset)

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

    def _end(self, topic: str, is_over: Callable[[Notice], bool]) -> None:
        of_topic = self._by_topic.get(topic) or []
        ended = [awaited for awaited in of_topic if is_over(awaited.notice)]
        of_topic[:] = [awaited for awaited in of_topic if not is_over(awaited.notice)]
        if not of_topic:
            self._by_topic.remove(topic)
        for reader in (reader for awaited in ended for reader in awaited.readers):
            reader.missing -= 1
            if not reader.missing:
                # Later, because the log's position advances only after the batch that has the result.
                asyncio.get_running_loop().call_soon(reader.proceed)

    def _lapse(self) -> None:
        self._timer = None
        now = time.monotonic()
        while self._by_age and self._by_age[0].lapses_at <= now:
            notice = self._by_age.popleft().notice
            self._end(notice.topic, notice.__eq__)
        if self._by_age:
            self._timer = asyncio.get_running_loop().call_later(self._by_age[0].lapses_at - now, self._lapse)
