"""Reports APPLICATIONs' progress to their session owners. Each report replaces the previous one.

PUBREC is reported at once, because PUBREL waits for it. Acknowledgements are batched.
"""

import asyncio
from collections.abc import Callable
from typing import Protocol

from edge.gateway.delivery.applications.reading import Reading
from sluicemq.contracts.link.port import Done, Result
from sluicemq.contracts.session_event import ApplicationProgress, SessionEvent

INTERVAL = 0.1
"""Seconds between reports; after a crash, the messages of this period are resent with DUP."""
AT_MOST = 500
"""The most acknowledgements per report, and the most clients per interval, which bounds the owners' load."""


class Reported(Protocol):
    """A feed whose progress is reported."""

    client_id: str
    connection_id: str
    reading: Reading


class ProgressReporter:
    """For all APPLICATIONs of this node."""

    def __init__(self, send: Callable[[str, SessionEvent, Done | None], None]) -> None:
        """`send` appends a session event, in order for each client."""
        self._send = send
        self._loop = asyncio.get_running_loop()
        self._completed: dict[Reported, int] = {}
        self._on_completed: dict[Reported, list[Callable[[], None]]] = {}
        self._received: dict[Reported, list[Callable[[], None]]] = {}
        self._timer: asyncio.TimerHandle | None = None

    def gather(self, feed: Reported, durable: Callable[[], None] | None = None) -> None:
        """A message is complete; `durable` is called when that is written."""
        if durable is not None:
            self._on_completed.setdefault(feed, []).append(durable)
        count = self._completed.get(feed, 0) + 1
        self._completed[feed] = count
        if count >= AT_MOST:
            self._report(feed)
        elif self._timer is None:
            self._timer = self._loop.call_later(INTERVAL, self._report_some)

    def note(self, feed: Reported, durable: Callable[[], None]) -> None:
        """Report at once, as after PUBREC; `durable` is called when that is written."""
        if not self._received:
            self._loop.call_soon(self._report_received)
        self._received.setdefault(feed, []).append(durable)

    def settle(self, feed: Reported) -> None:
        """Send the final report of a connection."""
        if feed in self._completed or feed in self._received:
            self._report(feed)

    def _report_some(self) -> None:
        self._timer = None
        for feed in list(self._completed)[:AT_MOST]:
            self._report(feed)
        if self._completed:
            self._timer = self._loop.call_later(INTERVAL, self._report_some)

    def _report_received(self) -> None:
        for feed in list(self._received):
            self._report(feed)

    def _report(self, feed: Reported) -> None:
        self._completed.pop(feed, None)
        waiting = [*self._received.pop(feed, ()), *self._on_completed.pop(feed, ())]
        progress = ApplicationProgress(feed.connection_id, feed.reading.progress())

        def durable(result: Result) -> None:
            if result.error is None:  # otherwise the next connection repeats the PUBLISH
                for callback in waiting:
                    callback()

        self._send(feed.client_id, progress, durable if waiting else None)
