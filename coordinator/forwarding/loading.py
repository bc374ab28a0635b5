"""Loads the backlogs of attached clients: the store, then the log up to the cursor. It never waits for the sink."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping

from contracts.persisted_log import PendingBacklog
from contracts.persisted_record import Message
from coordinator.forwarding.attachment import Attachment
from coordinator.forwarding.backlogs import fold_backlog
from coordinator.forwarding.cursor import PersistedLogCursor
from coordinator.forwarding.ranges import OffsetRangeReader
from kafkaio import KafkaException
from kafkaio.retried_batches import RetriedBatches
from stores.errors import StoreUnavailableError
from stores.port import ClientBacklog, Store

_BATCH = 256  # clients; the first of a reconnect storm need not wait for the last
_PER_READ = 32  # clients in one request, during which Redis serves nobody else


class BacklogLoader:
    """For one partition. Clients that attach together share one read of the log."""

    def __init__(
        self,
        cursor: PersistedLogCursor,
        store: Store,
        ranges: OffsetRangeReader,
        loaded: Callable[[Attachment], None],
    ) -> None:
        self._cursor, self._store, self._ranges, self._loaded = cursor, store, ranges, loaded
        self._batches: RetriedBatches[Attachment] = RetriedBatches(
            self._load,
            lambda one: not one.is_closed,
            (StoreUnavailableError, KafkaException),
            "the backlogs of %d clients",
            _BATCH,
        )

    def load(self, attachment: Attachment) -> None:
        """Load an attachment, retrying until it is closed."""
        self._batches.add(attachment)

    def stop(self) -> None:
        """Cancel all loads."""
        self._batches.stop()

    async def _load(self, attachments: list[Attachment]) -> None:
        loop, partition, thread = asyncio.get_running_loop(), self._cursor.partition, self._ranges.thread
        # The acknowledgements of earlier connections precede this offset (I5).
        await self._cursor.reach(await loop.run_in_executor(thread, self._ranges.end, partition))
        end = self._cursor.position
        for attachment in attachments:
            attachment.hold()
        stored = await self._read_store([*{one.client_id for one in attachments if not one.is_closed}])
        backlogs = await loop.run_in_executor(thread, self._complete, stored, end)
        for attachment in attachments:
            if not attachment.is_closed:
                position = stored[attachment.client_id].position
                backlog, deduplication = backlogs[attachment.client_id]
                attachment.loaded(backlog, max(end, position.next_offset if position else 0), deduplication)
                self._loaded(attachment)

    async def _read_store(self, clients: list[str]) -> dict[str, ClientBacklog]:
        groups = (clients[start : start + _PER_READ] for start in range(0, len(clients), _PER_READ))
        reads = (asyncio.to_thread(self._store.backlogs, self._cursor.partition, group) for group in groups)
        return {client_id: one for found in await asyncio.gather(*reads) for client_id, one in found.items()}

    def _complete(
        self, stored: Mapping[str, ClientBacklog], end: int
    ) -> dict[str, tuple[PendingBacklog[Message], dict[int, int]]]:
        starts = {client_id: backlog.position for client_id, backlog in stored.items()}
        later = self._ranges.read(self._cursor.partition, starts, end)
        return {
            client_id: (fold_backlog(client_id, stored[client_id], records), deduplication)
            for client_id, (records, deduplication) in later.items()
        }
