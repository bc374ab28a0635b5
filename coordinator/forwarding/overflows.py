"""Tells the sink which of the messages that its limit has trimmed will never be delivered (I23, `contracts.overflow`).

Only a forwarder knows that: it serves a connected client from the log, whatever the store has trimmed meanwhile.
A dispatcher does the same for a share group whose member is connected.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from coordinator.forwarding import searches
from coordinator.forwarding.ranges import OffsetRangeReader
from sluicemq.contracts.overflow import Overflow, OverflowMark
from sluicemq.contracts.persisted_log import is_shared
from sluicemq.contracts.persisted_record import EventKind, encode_event, encode_key
from sluicemq.formats.headers import Headers
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import KafkaException
from sluicemq.stores.errors import StoreUnavailableError
from sluicemq.stores.port import Store
from sluicemq.telemetry.background import watched

INTERVAL = 3.0
"""Seconds between looks at the store. In this time a client's last acknowledgements reach the log."""

_NO_OVERFLOW = OverflowMark(0, (1 << 31) - 1)
"""It matches none, so its event only keeps released messages from counting as delivered."""

Append = Callable[[bytes, bytes, Headers], None]
"""Writes a key, value and headers to the partition, at best effort."""


class Overflows:
    """For one partition, in the event loop. An event that is lost or repeated does no harm."""

    def __init__(
        self,
        partition: int,
        store: Store,
        ranges: OffsetRangeReader,
        is_connected: Callable[[str], bool],
        append: Append,
    ) -> None:
        """`is_connected` tells whether a client, or a member that can take a share group's queue, is connected."""
        self._partition = partition
        self._store = store
        self._ranges = ranges
        self._is_connected = is_connected
        self._append = append
        self._unclaimed: dict[str, Overflow] = {}
        """As of the last look."""
        self._with_shares: dict[str, int] = {}
        """The members that still had shared messages to get, and how many of their trimmed ones were finished then."""
        self._task: asyncio.Task[None] | None = None
        self._due_at = 0.0

    def tick(self, now: float) -> None:
        """Look at the store if that is due."""
        if now >= self._due_at and (self._task is None or self._task.done()):
            self._due_at = now + INTERVAL
            self._task = watched(asyncio.create_task(self._look()))

    def stop(self) -> None:
        """Cancel the current look."""
        if self._task is not None:
            self._task.cancel()

    def loaded(self, client_id: str, first: int, dropped: Overflow | None, released: Sequence[int]) -> None:
        """A connection begins without the messages of an overflow.

        Args:
            client_id: Its client.
            first: The queue has no message below this offset.
            dropped: The overflow, unless the connection gets some of its messages from the log.
            released: The trimmed messages for which it sends only PUBREL.
        """
        self._write(client_id, EventKind.TRIMMED, [first])
        if dropped is not None or released:
            mark = _NO_OVERFLOW if dropped is None else dropped.mark
            self._write(client_id, EventKind.DROPPED, (*mark, len(released)))
        if released:
            self._write(client_id, EventKind.RECEIVED, released)

    def _write(self, client_id: str, kind: EventKind, value: Sequence[int]) -> None:
        self._append(encode_key(client_id), *encode_event(kind, value))

    async def _look(self) -> None:
        # Outages have their own health checks.
        with suppress(StoreUnavailableError, KafkaException, KafkaIOError):
            stored = await asyncio.to_thread(self._store.overflows, self._partition)
            earlier = self._unclaimed
            self._unclaimed = {}
            self._with_shares = {name: count for name, count in self._with_shares.items() if name in stored}
            due: dict[str, Overflow] = {}
            for client_id, overflow in stored.items():
                if overflow.unsettled and self._is_connected(client_id):
                    continue
                if client_id in earlier:
                    due[client_id] = earlier[client_id]
                else:
                    self._unclaimed[client_id] = overflow
            await self._find_shares(due)
            for client_id, overflow in due.items():
                if not (overflow.shared and client_id in self._with_shares):
                    self._write(client_id, EventKind.DROPPED, overflow.mark)

    async def _find_shares(self, overflows: Mapping[str, Overflow]) -> None:
        """Update `_with_shares`. The log is read again only after further acknowledgements."""
        changed = [
            (client_id, overflow)
            for client_id, overflow in overflows.items()
            if overflow.shared and self._with_shares.get(client_id) != overflow.finished
        ]
        for start in range(0, len(changed), searches.MOST_TOGETHER):
            members = changed[start : start + searches.MOST_TOGETHER]
            end = await asyncio.to_thread(self._ranges.end, self._partition)
            wanted = [
                searches.unfinished(name, overflow.shared, is_shared, end) for name, overflow in members
            ]
            results = await self._ranges.search_aside(self._partition, wanted)
            for (client_id, overflow), offsets in zip(members, results, strict=True):
                if offsets:
                    self._with_shares[client_id] = overflow.finished
                else:
                    self._with_shares.pop(client_id, None)
