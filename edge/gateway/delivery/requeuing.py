"""Returns to a share group what a persistent member has not been sent, once it unsubscribes or disconnects.

A message is written to its group first, and only then finished in the member's session: a failure in between repeats
it, and loses nothing. One that was sent stays with the member [MQTT-3.10.4-3], [MQTT-4.8.2-5]. A member that only
disconnects also keeps QoS 2, which must not be repeated (I5), and its whole queue if it is alone, for their order.
"""

from __future__ import annotations

import asyncio
import logging
from bisect import insort
from collections import deque
from collections.abc import Callable, Container, Coroutine, Iterable
from functools import partial
from operator import attrgetter
from typing import Any

from contracts.persisted_record import Message
from contracts.shared_record import is_group
from edge.gateway.connections.connection import Connection
from edge.gateway.delivery.share_returner import ShareReturner
from sluicemq.formats import headers

log = logging.getLogger(__name__)

_TICK = 0.1  # seconds between checks of the limits below
_TAKEOVER_GRACE = 0.8  # seconds; after 2 s, the session's owner fences a remote edge
_LAST_WRITES = 0.4  # seconds more for the writes that have begun
_QOS_1 = (headers.QOS, b"1")


def restore(unsent: deque[Message], message: Message) -> None:
    """Put a message that its group could not take back into a feed's queue, so that the member gets it."""
    insort(unsent, message, key=attrgetter("offset"))


class Requeuing:
    """For one connection. Its feed calls `sweep` before it sends."""

    def __init__(
        self,
        connection: Connection,
        returner: ShareReturner,
        holds: Callable[[str], bool],
        settled: Callable[[Message, bool], None],
    ) -> None:
        """Prepare to requeue.

        Args:
            connection: The member.
            returner: Writes to the groups.
            holds: Whether the connection has a filter.
            settled: Receives each message that was taken, and whether its group has it now.
        """
        self.sent: Container[int] = ()
        """The offsets that were sent and not acknowledged; at least those that the feed does not have in flight."""
        self.uncertain_end: float = 0
        """Below this offset, a lost node may have sent any message."""
        self.has_unsubscribed = False
        """Whether the open connection has left a group."""
        self.groups: set[str] = set()
        """The groups that a closed connection was in. Their messages stay, unless they are also in `shared`."""
        self.shared: set[str] = set()
        """Those that have another member, which gets the messages at QoS 1."""
        self.pending: dict[int, asyncio.Future[bool]] = {}
        """The writes in progress, by offset."""
        self._connection, self._returner, self._holds, self._settled = connection, returner, holds, settled
        self._swept = -1
        self._loop = asyncio.get_running_loop()
        self._active_at = 0.0

    @property
    def has_work(self) -> bool:
        """Whether a closed connection needs `finish`."""
        return bool(self.has_unsubscribed or self.groups or self.pending)

    def unsubscribed(self) -> None:
        """The open connection has left a group, so the next `sweep` checks the whole queue."""
        self.has_unsubscribed, self._swept = True, -1

    def sweep(self, unsent: deque[Message]) -> None:
        """Move the messages that are due from a feed's queue to their groups. Each is checked once."""
        if not unsent or unsent[-1].offset <= self._swept:
            return
        new, last = [], unsent[-1].offset
        while unsent and unsent[-1].offset > self._swept:
            new.append(unsent.pop())
        self._swept = last
        unsent.extend([message for message in reversed(new) if not self._take(message)])

    async def requeue(self, messages: Iterable[Message]) -> None:
        """Return those of some queued messages that are due, and wait for all writes."""
        for message in messages:
            self._take(message)
        if self.pending:
            await asyncio.wait(self.pending.values())
        self._active_at = self._loop.time()

    async def finish(self, scan: Coroutine[None, None, None], patience: float) -> None:
        """Run `scan`, which passes the rest of a closed connection's queue to `requeue`.

        It is cut short after `patience` seconds without progress, or soon after the session is wanted elsewhere.
        """
        task, connection = self._loop.create_task(scan), self._connection
        self._active_at = unwanted_at = self._loop.time()
        try:
            while not (await asyncio.wait([task], timeout=_TICK))[0] and not connection.is_fenced:
                now = self._loop.time()
                if connection.handle is None or not connection.handle.is_evicted:
                    unwanted_at = now
                if now - unwanted_at > _TAKEOVER_GRACE:
                    break
                if now - self._active_at > patience:
                    log.warning(
                        "Cannot return the queued messages of client %s to its share groups: Kafka or the session "
                        "store does not answer. They wait for its next connection.",
                        connection.client_id,
                        extra={"client": connection.client_id},
                    )
                    break
        finally:
            task.cancel()
        unfinished: list[asyncio.Future[Any]] = [task, *self.pending.values()]
        await asyncio.wait(unfinished, timeout=_LAST_WRITES)
        if task.done() and not task.cancelled():
            task.result()

    def _take(self, message: Message) -> bool:
        group = message.filter
        if not is_group(group) or self._holds(group) or message.offset in self.sent:
            return False
        is_member = group in self.groups
        if is_member and group not in self.shared:
            return False
        if (is_member or message.offset < self.uncertain_end) and _QOS_1 not in message.headers:
            return False
        if self._connection.is_fenced:  # the session may have another connection
            return False
        written = self.pending[message.offset] = self._returner.requeue(message)
        written.add_done_callback(partial(self._written, message))
        return True

    def _written(self, message: Message, written: asyncio.Future[bool]) -> None:
        del self.pending[message.offset]
        self._active_at = self._loop.time()
        self._settled(message, written.result())
