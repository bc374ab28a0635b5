"""Loads the backlogs of attached clients: the store, then the log up to the cursor. It never waits for the sink."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from contracts.overflow import Overflow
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


class _Loaded(NamedTuple):
    attachment: Attachment
    backlog: PendingBacklog[Message]
    end: int
    deduplication: dict[int, int]
    stored: ClientBacklog


class BacklogLoader:
    """For one partition. Clients that attach together share one read of the log."""

    def __init__(
        self,
        cursor: PersistedLogCursor,
        store: Store,
        ranges: OffsetRangeReader,
        loaded: Callable[[Attachment], None],
        drop: Callable[[str, Overflow], None],
    ) -> None:
        """`drop` is given what the store has trimmed from a client's backlog, and the client does not get."""
        self._cursor, self._store, self._ranges, self._loaded, self._drop = (
            cursor,
            store,
            ranges,
            loaded,
            drop,
        )
        self._batches: RetriedBatches[Attachment] = RetriedBatches(
            self._load,
            lambda one: not one.is_closed,
            (StoreUnavailableError, KafkaException),
            "the backlogs of %d clients",
            _BATCH,
        )
        self._members: RetriedBatches[_Loaded] = RetriedBatches(
            self._restore,
            lambda one: not one.attachment.is_closed,
            (KafkaException,),
            "the shared messages of %d member",
            1,
        )

    def load(self, attachment: Attachment) -> None:
        """Load an attachment, retrying until it is closed."""
        self._batches.add(attachment)

    def stop(self) -> None:
        """Cancel all loads."""
        self._batches.stop()
        self._members.stop()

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
            if attachment.is_closed:
                continue
            own, (backlog, deduplication) = stored[attachment.client_id], backlogs[attachment.client_id]
            own_end = max(end, own.position.next_offset if own.position else 0)
            loaded = _Loaded(attachment, backlog, own_end, deduplication, own)
            if own.trimmed:
                self._members.add(loaded)
            else:
                self._finish(loaded, ())

    async def _restore(self, members: list[_Loaded]) -> None:
        for one in members:
            partition, client_id = self._cursor.partition, one.attachment.client_id
            trimmed = await self._ranges.unfinished_shares(partition, client_id, one.stored.trimmed, one.end)
            if not one.attachment.is_closed:
                self._finish(one, trimmed)

    def _finish(self, loaded: _Loaded, trimmed: Sequence[int]) -> None:
        attachment, overflow = loaded.attachment, loaded.stored.overflow
        # A connection that resumes may get a part of the overflow from the log, or have got it.
        if overflow and not trimmed and not attachment.is_resumed:
            self._drop(attachment.client_id, overflow)
        attachment.loaded(loaded.backlog, loaded.end, loaded.deduplication, trimmed)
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
