"""Tells the sink which of the messages that it has trimmed nobody will need any more (I23, `contracts.overflow`).

Under a limit, only a forwarder knows that: it serves a connected client from the log, whatever the store has trimmed
meanwhile. A dispatcher does the same for a share group whose member is connected. Owed messages are given up only once
the log shows them all finished, because the store's count can be too low.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from pyroaring import BitMap64

from coordinator.forwarding import searches
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.search_turns import SearchTurns
from sluicemq.contracts.overflow import Overflow, OverflowMark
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
        turns: SearchTurns,
        is_connected: Callable[[str], bool],
        append: Append,
    ) -> None:
        """`is_connected` tells whether a client, or a member that can take a share group's queue, is connected."""
        self._partition = partition
        self._store = store
        self._ranges = ranges
        self._turns = turns
        self._is_connected = is_connected
        self._append = append
        self._unclaimed: dict[str, Overflow] = {}
        """As of the last look."""
        self._searching: set[str] = set()
        self._still_owed: dict[str, int] = {}
        """The queues in which a search has found owed messages, each with its `Overflow.finished` of that time."""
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

    def loaded(self, client_id: str, first: int, mark: OverflowMark | None, released: Sequence[int]) -> None:
        """A connection begins, and needs an overflow's oldest messages no more.

        Args:
            client_id: Its client.
            first: The queue has no message below this offset.
            mark: Names those messages, if there are any.
            released: The trimmed messages for which it sends only PUBREL.
        """
        self._write(client_id, EventKind.TRIMMED, [first])
        if mark is not None or released:
            self._write(client_id, EventKind.DROPPED, (*(mark or _NO_OVERFLOW), len(released)))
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
            self._still_owed = {name: count for name, count in self._still_owed.items() if name in stored}
            owing: dict[str, Overflow] = {}
            for client_id, overflow in stored.items():
                if client_id in self._searching or (overflow.may_drop and self._is_connected(client_id)):
                    continue
                if (due := earlier.get(client_id)) is None:
                    self._unclaimed[client_id] = overflow
                elif not due.owed:
                    self._give_up(client_id, due)
                elif self._still_owed.get(client_id) != due.finished:  # or the result would be the same
                    owing[client_id] = due
            end = await asyncio.to_thread(self._ranges.end, self._partition) if owing else 0
            for client_id, overflow in owing.items():
                self._searching.add(client_id)
                self._turns.add(
                    searches.owed(client_id, overflow, end), partial(self._searched, client_id, overflow)
                )

    def _searched(self, client_id: str, overflow: Overflow, owed: BitMap64) -> None:
        self._searching.remove(client_id)
        if owed:
            self._still_owed[client_id] = overflow.finished
        elif overflow.owed_from is not None:  # no exchange is open, so the next connection needs no record
            self._write(client_id, EventKind.DROPPED, (*overflow.mark, 0))
        elif not (overflow.may_drop and self._is_connected(client_id)):
            self._give_up(client_id, overflow)

    def _give_up(self, client_id: str, overflow: Overflow) -> None:
        if overflow.spared_below is not None:
            self._write(client_id, EventKind.TRIMMED, [overflow.spared_below])
        self._write(client_id, EventKind.DROPPED, overflow.mark)
