"""Schedules the deletion of what the router writes for a session after its end. Pure.

It is delayed because the client may return, and the router's table may still have the session's routes.
"""

import heapq
from collections import OrderedDict
from collections.abc import Container, Iterator

from coordinator.sessions.effects import RemoveTopic, StoreRemoval
from sluicemq.contracts.removal_record import DELETING

_POSTPONE_MS = 1_000
_AT_ONCE = 20
"""Topics deleted in one batch; each takes some milliseconds, while CONNECTs wait."""


class Removals:
    """Client id → when its Kafka topic is to be removed."""

    def __init__(self, delay_ms: int) -> None:
        self._delay_ms = delay_ms
        self._due: dict[str, int] = {}
        self._heap: list[tuple[int, str]] = []
        """A heap; outdated entries are skipped."""
        self.is_gated = False
        """Whether a new entry also needs `begin_wait` and then `release` to become due (removal_gate.py)."""
        self._new: set[str] = set()
        self._waiting: set[str] = set()
        self.deleting: set[str] = set()
        """The clients whose topic a request may still delete (topic_removal.py)."""

    def put(self, client_id: str, due_at_ms: int | None) -> None:
        """Restore a stored entry; None deletes it."""
        self._due.pop(client_id, None)
        self._new.discard(client_id)
        self._waiting.discard(client_id)
        self.deleting.discard(client_id)
        if due_at_ms is None:
            return
        self._due[client_id] = due_at_ms
        if due_at_ms == DELETING:
            self.deleting.add(client_id)
        if self.is_gated and due_at_ms != DELETING:
            self._new.add(client_id)
        else:
            heapq.heappush(self._heap, (due_at_ms, client_id))

    def begin_wait(self) -> int:
        """Let the next `release` apply to all entries so far. Returns how many wait for it."""
        self._waiting |= self._new
        self._new.clear()
        return len(self._waiting)

    def release(self) -> None:
        """The router no longer writes to the topics of the entries that waited."""
        for client_id in self._waiting:
            heapq.heappush(self._heap, (self._due[client_id], client_id))
        self._waiting.clear()

    def queue(self, client_id: str, now_ms: int) -> StoreRemoval:
        """Schedule a deletion."""
        due_at_ms = now_ms + self._delay_ms
        self.put(client_id, due_at_ms)
        return StoreRemoval(client_id, due_at_ms)

    def postpone(self, client_id: str, now_ms: int) -> None:
        """Let `due` return a client again soon."""
        self._due[client_id] = now_ms + _POSTPONE_MS
        heapq.heappush(self._heap, (self._due[client_id], client_id))

    def begin(self, client_id: str) -> StoreRemoval:
        """Keep a due client away from its topic, until `cancel`."""
        self.deleting.add(client_id)
        return StoreRemoval(client_id, DELETING)

    def cancel(self, client_id: str) -> Iterator[StoreRemoval]:
        """Forget a deletion that is no longer wanted, or is done."""
        if client_id in self._due:
            self.put(client_id, None)
            yield StoreRemoval(client_id, None)

    @property
    def next_deadline_ms(self) -> int | None:
        """The earliest time to call `due`; None if nothing is scheduled."""
        return self._heap[0][0] if self._heap else None

    def due(self, now_ms: int, in_use: Container[str] = ()) -> Iterator[RemoveTopic]:
        """The oldest due topics, each to `begin`, `postpone` or `cancel`. Those `in_use` are postponed."""
        left = _AT_ONCE
        while self._heap and self._heap[0][0] <= now_ms and left:
            at_ms, client_id = heapq.heappop(self._heap)
            if self._due.get(client_id) == at_ms:
                left -= 1
                if client_id in in_use:
                    self.postpone(client_id, now_ms)
                else:
                    yield RemoveTopic(client_id)


class Leftovers:
    """The DEVICEs whose queues are to be cleared a second time.

    They are not stored: after a change of owner, the store's retention deletes these messages.
    """

    def __init__(self, delay_ms: int) -> None:
        self._delay_ms = delay_ms
        self._due: OrderedDict[str, int] = OrderedDict()

    def queue(self, client_id: str, now_ms: int) -> None:
        """Schedule a client whose session has ended."""
        self._due[client_id] = now_ms + self._delay_ms
        self._due.move_to_end(client_id)

    @property
    def next_deadline_ms(self) -> int | None:
        """The earliest time to call `due`; None if nothing is scheduled."""
        return next(iter(self._due.values()), None)

    def due(self, now_ms: int, most: int) -> Iterator[str]:
        """Take up to `most` due client ids, oldest first."""
        while most and (at_ms := self.next_deadline_ms) is not None and at_ms <= now_ms:
            most -= 1
            yield self._due.popitem(last=False)[0]
