"""Simulated time, and ordered channels with random delays."""

import asyncio
import selectors
from collections import deque

LONGEST_DELAY = 0.2


class _Clock(selectors.SelectSelector):
    now = 1.0

    def select(self, timeout=None):
        self.now += timeout
        return []


class SimulatedLoop(asyncio.SelectorEventLoop):
    """Jumps to the next timer instead of waiting for it."""

    def __init__(self):
        self._clock = _Clock()
        super().__init__(self._clock)

    def time(self):
        return self._clock.now


def now():
    return asyncio.get_running_loop().time()


class Channel:
    """Makes each call later, in order. Its speed is chosen once, so that any channel can be a run's slowest."""

    def __init__(self, chance, longest=LONGEST_DELAY):
        self._chance, self._longest = chance, longest * chance.choice((0.01, 0.1, 1))
        self._calls = deque()

    def __call__(self, function, *arguments):
        self._calls.append((function, arguments))
        asyncio.get_running_loop().call_later(self._chance.uniform(0, self._longest), self._next)

    def _next(self):
        function, arguments = self._calls.popleft()
        function(*arguments)
