"""Spreads the ends of many connections over time, so that connected clients are served meanwhile (I21)."""

import asyncio
from collections import deque
from collections.abc import Callable

_PER_ROUND = (
    50  # ends, which take about 10 ms here, and several times that in the owners, Kafka and the router
)
_ROUND = 0.05  # seconds
_MOST_UNCONFIRMED = 100  # an edge's publishes wait behind them in its uplink
_MOST_ROUNDS = 200  # a longer queue gets larger rounds, so that it cannot grow without bound


class Departures:
    """A connection whose end waits here looks like one whose loss has not been noticed yet."""

    def __init__(self, unconfirmed: Callable[[], int] = int) -> None:
        """`unconfirmed` counts the ends that are on their way to the owners; no round begins while they are many."""
        self._unconfirmed = unconfirmed
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[Callable[[], None]] = deque()
        self._ended = 0
        self._timer: asyncio.TimerHandle | None = None

    def add(self, end: Callable[[], None]) -> None:
        """Call `end` now, or in a later round."""
        if self._timer is None:
            self._timer = self._loop.call_later(_ROUND, self._next_round)
        if self._waiting or self._ended >= _PER_ROUND:
            self._waiting.append(end)
        else:
            self._ended += 1
            end()

    def _next_round(self) -> None:
        waiting = len(self._waiting)
        is_held = self._unconfirmed() > _MOST_UNCONFIRMED
        self._ended = 0 if is_held else min(waiting, max(_PER_ROUND, waiting // _MOST_ROUNDS))
        self._timer = self._loop.call_later(_ROUND, self._next_round) if waiting else None
        for _ in range(self._ended):
            self._loop.call_soon(self._waiting.popleft())
