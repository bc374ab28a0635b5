"""Tells a gateway when an authentication waits for somebody else, so that it holds no place in the admission (I21).

A queue at a provider that keeps answering is no such wait: letting more clients in would only make them time out there.
"""

import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, nullcontext
from contextvars import ContextVar

from sluicemq.identity.answers import Failure, Skipped

OUTSIDE_WAITS: ContextVar[Callable[[int], None]] = ContextVar("outside_waits", default=lambda _change: None)
"""In the task of an authentication: gets 1 when such a wait begins, and -1 when it ends."""
_SILENCE = 2.0  # seconds without an answer; several times the slowest password check


@contextmanager
def outside_wait() -> Iterator[None]:
    """The block waits for the client or for another service."""
    report = OUTSIDE_WAITS.get()
    report(1)
    try:
        yield
    finally:
        report(-1)


class ProviderWatch:
    """Notices that one provider answers nobody, as when its service or database hangs."""

    def __init__(self) -> None:
        self._pending = 0
        self._answered_at = 0.0

    async def ask[Result](self, call: Awaitable[Result]) -> Result:
        """Await one of its answers; as an `outside_wait` if it hangs."""
        began_at = time.monotonic()
        if not self._pending:
            self._answered_at = began_at
        self._pending += 1
        try:
            with outside_wait() if began_at - self._answered_at > _SILENCE else nullcontext():
                answer = await call
        finally:
            self._pending -= 1
        if not (isinstance(answer, Failure | Skipped) and answer.is_temporary):
            self._answered_at = time.monotonic()
        return answer
