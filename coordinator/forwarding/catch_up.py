"""Reads the log for connected clients that are behind the cursor, so the store's limits do not apply to them (I6).

A client turns to the store only for what retention has deleted from the log.
"""

import asyncio
import logging
from collections.abc import Callable
from itertools import cycle

from coordinator.forwarding.attachment import Attachment
from coordinator.forwarding.budget import QueueBudget
from coordinator.forwarding.cursor import PersistedLogCursor
from coordinator.forwarding.ranges import OffsetRangeReader
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import KafkaException
from sluicemq.telemetry.background import watched

log = logging.getLogger(__name__)

_SLICE = 20_000  # offsets; backlog loads share the reader and wait for one slice
_MIN_RECORDS = 500  # a smaller read costs the same fetch
_RETRY = 1.0  # seconds


class CatchUp:
    """For one partition. Each slice of the log serves all clients whose position is in it.

    Slices start at the newest and the oldest position in turn. A client that is far behind therefore holds up no other
    (I10), and all clients together cost at most two passes.
    """

    def __init__(
        self,
        cursor: PersistedLogCursor,
        ranges: OffsetRangeReader,
        budget: QueueBudget,
        changed: Callable[[Attachment], None],
    ) -> None:
        self._cursor = cursor
        self._ranges = ranges
        self._changed = changed
        self._budget = budget
        self._behind: set[Attachment] = set()
        self._task: asyncio.Task[None] | None = None

    def add(self, attachment: Attachment) -> None:
        """Read for an attachment until it follows the cursor, is full or is closed."""
        self._behind.add(attachment)
        if self._task is None or self._task.done():
            self._task = watched(asyncio.create_task(self._run()))

    def stop(self) -> None:
        """Cancel all reads."""
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        for is_newest in cycle((True, False)):
            if self._behind:
                await self._budget.wait_for_room()
            self._behind = {attachment for attachment in self._behind if not attachment.is_closed}
            if not self._behind:
                return
            positions = [attachment.read_from for attachment in self._behind]
            try:
                await self._read(max(positions) if is_newest else min(positions))
            except (KafkaException, KafkaIOError) as error:
                log.warning("Cannot read the log for %d clients; retrying: %s", len(positions), error)
                await asyncio.sleep(_RETRY)

    async def _read(self, start: int) -> None:
        live = self._cursor.position
        served = [attachment for attachment in self._behind if start <= attachment.read_from < start + _SLICE]
        end = min(start + _SLICE, max(attachment.read_until(live) for attachment in served))
        if end >= live:
            for attachment in served:
                attachment.hold()
        clients = {attachment.client_id for attachment in served}
        limit = max(sum(attachment.max_messages for attachment in served), _MIN_RECORDS)
        loop = asyncio.get_running_loop()
        partition = self._cursor.partition
        found, reached = await loop.run_in_executor(
            self._ranges.thread, self._ranges.scan, partition, clients, range(start, end), limit
        )
        # Afterwards, because retention can also overtake the scan.
        log_start = await loop.run_in_executor(self._ranges.thread, self._ranges.start, partition)
        for attachment in served:
            if attachment.is_closed:
                continue
            if attachment.read_from < log_start:
                attachment.turn_to_store(log_start)
            else:
                records = found.get(attachment.client_id, ())
                attachment.replay(records, range(start, reached), is_last=reached >= live)
            if not attachment.is_reading:
                self._behind.remove(attachment)
            if attachment.can_send or not attachment.is_reading:
                self._changed(attachment)
