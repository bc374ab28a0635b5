"""Keeps a connection's live messages behind others that must precede them. No I/O.

A message waits for the retained messages of a new subscription. One at QoS 0 can also wait for a condition, such as
that earlier values have left the client's queue. Once one message waits, all later ones wait behind it, because an
ordering key can span topics (I3).
"""

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from edge.mqtt.limits import ServerLimits
from sluicemq.contracts.routed_record import Route, partition_at_source

Send = Callable[[], object]
Condition = Callable[[], bool]


@dataclass(slots=True, eq=False)
class _Held:
    route: Route
    size: int
    qos: int
    is_value: bool
    awaited: list[tuple[str, object]]
    is_due: Condition | None
    send: Send | None
    """None if it was dropped, and only keeps the place of its copies."""
    copies: list[Send]
    """Those that follow it."""


class HeldMessages:
    """They may fill half of the client's queue (I10).

    Then they go ahead of the remaining retained messages. If they wait for a condition, `shed` drops QoS 0 instead.
    """

    def __init__(self, limits: ServerLimits) -> None:
        self._max_messages = limits.maximum_queued // 2
        self._max_bytes = limits.maximum_queued_bytes // 2
        self._bytes = 0
        self._conditions = 0
        self._reads: dict[str, object] = {}
        self._queue: deque[_Held] = deque()
        self._by_topic: dict[str, deque[_Held]] = {}

    @property
    def is_needed(self) -> bool:
        """Whether any read is open, or any message waits."""
        return bool(self._reads or self._queue)

    @property
    def has_messages(self) -> bool:
        """Whether any message waits."""
        return bool(self._queue)

    @property
    def is_full(self) -> bool:
        """Whether the caller must `shed`."""
        return len(self._queue) > self._max_messages or self._bytes > self._max_bytes

    @property
    def droppable_bytes(self) -> int:
        """What `drop_qos_0` would free, or hand to the client's queue."""
        return self._bytes if self._conditions else 0

    def begin(self, filter: str, read: object) -> None:
        """Hold the messages that match a filter, until `end`."""
        self._reads[filter] = read

    def end(self, filter: str, read: object | None = None) -> None:
        """This read of a filter, or any, will send no more copies."""
        if read is None or self._reads.get(filter) is read:
            self._reads.pop(filter, None)
            self.release()

    def hold(
        self,
        route: Route,
        filters: Iterable[str],
        size: int,
        send: Send,
        *,
        qos: int = 1,
        is_value: bool = False,
        is_due: Condition | None = None,
    ) -> bool:
        """Whether a live message has to wait. If so, `send` is called later.

        Args:
            route: Its topic and position.
            filters: Those that match it.
            size: Its bytes.
            send: Delivers it.
            qos: That of the delivery.
            is_value: Whether it was published with RETAIN.
            is_due: What a message at QoS 0 waits for. Call `release` when that may have changed.
        """
        awaited = [(filter, self._reads[filter]) for filter in filters if filter in self._reads]
        if not awaited and not self._queue and (is_due is None or is_due()):
            return False
        self._append(_Held(route, size, qos, is_value, awaited, is_due, send, []))
        if self.is_full:
            self._reads.clear()
            self.release()
        return True

    def hold_copy(self, topic: str, partition: int, offset: int, send: Send) -> bool:
        """Whether a copy has to wait for an older live message of its topic. If so, `send` is called after that.

        A topic changes its partition only when the cluster grows. The copy is then the older one.
        """
        for held in reversed(self._by_topic.get(topic, ())):
            if partition_at_source(held.route.partition) == partition and held.route.offset <= offset:
                held.copies.append(send)
                return True
        return False

    def release(self) -> None:
        """Send the messages whose turn has come."""
        while self._queue and self._may_go(self._queue[0]):
            held = self._queue.popleft()
            self._bytes -= held.size
            self._conditions -= held.is_due is not None
            self._by_topic[held.route.topic].popleft()
            if not self._by_topic[held.route.topic]:
                del self._by_topic[held.route.topic]
            for send in filter(None, (held.send, *held.copies)):
                send()

    def shed(self) -> int:
        """Drop QoS 0, but keep each topic's newest value if those leave half the room. Returns how many it dropped."""
        newest_values = {held.route.topic: held for held in self._queue if held.is_value}
        dropped = self._drop(set(newest_values.values()))
        if 2 * len(self._queue) > self._max_messages or 2 * self._bytes > self._max_bytes:
            dropped += self.drop_qos_0()
        return dropped

    def drop_qos_0(self) -> int:
        """Drop all QoS 0, after which nothing waits for a condition. Returns how many it dropped."""
        return self._drop(set())

    def _drop(self, spared: set[_Held]) -> int:
        earlier = self._queue
        self._queue = deque()
        self._by_topic = {}
        self._bytes = 0
        self._conditions = 0
        dropped = 0
        for held in earlier:
            if held.send is not None and not held.qos and held not in spared:
                dropped += 1
                held.send = None
                held.is_due = None
            if held.send is not None or held.copies:
                self._append(held)
        self.release()
        return dropped

    def _append(self, held: _Held) -> None:
        self._queue.append(held)
        self._by_topic.setdefault(held.route.topic, deque()).append(held)
        self._bytes += held.size
        self._conditions += held.is_due is not None

    def _may_go(self, held: _Held) -> bool:
        if any(self._reads.get(filter) is read for filter, read in held.awaited):
            return False
        return held.is_due is None or held.is_due()
