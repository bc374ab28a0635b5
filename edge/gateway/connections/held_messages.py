"""Keeps a connection's live messages behind the retained messages of its new subscriptions. No I/O.

Once one message waits, all later ones wait behind it, because an ordering key can span topics (I3).
"""

from collections import deque
from collections.abc import Callable, Iterable
from typing import NamedTuple

from edge.mqtt.limits import ServerLimits
from sluicemq.contracts.routed_record import Route, partition_at_source

Send = Callable[[], object]


class _Held(NamedTuple):
    route: Route
    size: int
    awaited: list[tuple[str, object]]
    sends: list[Send]
    """Its own delivery, then the copies that follow it."""


class HeldMessages:
    """If they fill half of the client's queue, they go ahead of the remaining retained messages (I10)."""

    def __init__(self, limits: ServerLimits) -> None:
        self._max_messages = limits.maximum_queued // 2
        self._room = limits.maximum_queued_bytes // 2
        self._reads: dict[str, object] = {}
        self._queue: deque[_Held] = deque()
        self._by_topic: dict[str, deque[_Held]] = {}

    @property
    def is_needed(self) -> bool:
        """Whether any read is open."""
        return bool(self._reads)

    def begin(self, filter: str, read: object) -> None:
        """Hold the messages that match a filter, until `end`."""
        self._reads[filter] = read

    def end(self, filter: str, read: object | None = None) -> None:
        """This read of a filter, or any, will send no more copies."""
        if read is None or self._reads.get(filter) is read:
            self._reads.pop(filter, None)
            self._release()

    def hold(self, route: Route, filters: Iterable[str], size: int, send: Send) -> bool:
        """Whether a live message that matches these filters has to wait. If so, `send` is called later."""
        awaited = [(filter, self._reads[filter]) for filter in filters if filter in self._reads]
        if not awaited and not self._queue:
            return False
        self._queue.append(_Held(route, size, awaited, [send]))
        self._by_topic.setdefault(route.topic, deque()).append(self._queue[-1])
        self._room -= size
        if len(self._queue) > self._max_messages or self._room < 0:
            self._reads.clear()
            self._release()
        return True

    def hold_copy(self, topic: str, partition: int, offset: int, send: Send) -> bool:
        """Whether a copy has to wait for an older live message of its topic. If so, `send` is called after that.

        A topic changes its partition only when the cluster grows. The copy is then the older one.
        """
        for held in reversed(self._by_topic.get(topic, ())):
            if partition_at_source(held.route.partition) == partition and held.route.offset <= offset:
                held.sends.append(send)
                return True
        return False

    def _release(self) -> None:
        queue = self._queue
        while queue and not any(self._reads.get(filter) is read for filter, read in queue[0].awaited):
            route, size, _, sends = queue.popleft()
            self._room += size
            self._by_topic[route.topic].popleft()
            if not self._by_topic[route.topic]:
                del self._by_topic[route.topic]
            for send in sends:
                send()
