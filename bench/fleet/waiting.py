"""Waits for a condition on counters that thousands of clients change; an event for each change would cost more."""

import asyncio
import time
from collections.abc import Callable

_POLL_SECONDS = 0.05


async def until(condition: Callable[[], bool], seconds: float) -> bool:
    """Whether the condition came true within so many seconds."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        await asyncio.sleep(_POLL_SECONDS)
    return True
