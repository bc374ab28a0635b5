"""When work for Kafka begins. A request costs about the same for one record as for a hundred.

* Work that a client waits for begins at once. Only while many clients are sending is there a pause between batches.
* A client that was served a moment ago is probably waiting for each answer, so it is never delayed.
* Work that nobody waits for has a deadline instead.
"""

import asyncio
import math
from collections import deque
from collections.abc import Callable, Hashable
from typing import override

UNHURRIED = 0.25
"""Seconds for which work that nobody waits for is collected."""
EXCHANGE_PAUSES = 3
"""For the steps of a persistent QoS 2 exchange. A batch of them costs about three times the requests of QoS 1."""
_LATEST, _CROWD = 8, 6  # senders that are remembered across batches, and how many different ones are "many"


class Pacer:
    """Decides when a batch is due. Call `add` or `due_by` for each piece of work, and `begin` for each batch."""

    def __init__(self) -> None:
        self.due_at = math.inf
        """When the next batch should begin."""
        self.is_crowded = False
        """Whether the latest batches had many senders."""
        self._began_at = 0.0
        self._pause = 0.0
        self._senders: dict[Hashable, int] = {}
        """Each with the fewest pauses that its work may wait."""
        self._latest: deque[Hashable] = deque(maxlen=_LATEST)
        self._just_served: set[Hashable] = set()

    def add(self, sender: Hashable = None, pauses: int = 1) -> None:
        """Note work that a client waits for. Without a sender, it always waits for the end of its pauses."""
        if pauses < self._senders.get(sender, math.inf):
            self._senders[sender] = pauses
            waits = sender is None or (self.is_crowded and sender not in self._just_served)
            self.due_by(self._began_at + pauses * self._pause if waits else 0.0)

    def due_by(self, at: float) -> None:
        """Note work that must begin by then."""
        self.due_at = min(self.due_at, at)

    def begin(self, now: float, pause: float) -> None:
        """A batch takes all the work so far. The next may be held for `pause` seconds."""
        self._latest.extend(self._senders)
        self._just_served = {*self._senders, *self._latest}
        self._senders = {}
        self.is_crowded = len(self._just_served) >= _CROWD
        self.due_at = math.inf
        self._began_at = now
        self._pause = pause


class Batcher(Pacer):
    """A pacer with a timer, for the event loop. The work of one iteration always shares a batch."""

    def __init__(self, on_due: Callable[[], None]) -> None:
        """`on_due` calls `begin_now`. If it cannot begin yet, `is_due` stays true until its owner does."""
        super().__init__()
        self.is_due = False
        self._on_due = on_due
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.Handle | None = None

    def due_within(self, seconds: float) -> None:
        """Note work that can wait this long."""
        self.due_by(self._loop.time() + seconds)

    @override
    def due_by(self, at: float) -> None:
        if at >= self.due_at or self.is_due:
            return
        self.cancel()
        if at <= self._loop.time():
            self.due_at = 0.0
            self._timer = self._loop.call_soon(self._fire)
        else:
            self.due_at = at
            self._timer = self._loop.call_at(at, self._fire)

    def begin_now(self, pause: float = 0.0) -> None:
        """See `Pacer.begin`."""
        self.cancel()
        self.is_due = False
        self.begin(self._loop.time(), pause)

    def cancel(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _fire(self) -> None:
        self.is_due = True
        self._on_due()
