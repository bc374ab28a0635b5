"""Reads the further pages of backlogs from the store, as their clients take them (I24)."""

import asyncio
from collections.abc import Callable, Sequence

from coordinator.forwarding.attachment import Attachment
from coordinator.forwarding.backlog import decode_stored
from coordinator.forwarding.budget import QueueBudget
from sluicemq.contracts.persisted_record import Message
from sluicemq.kafka_io.retried_batches import RetriedBatches
from sluicemq.stores.errors import StoreUnavailableError
from sluicemq.stores.port import PAGE_BYTES, Store

_BATCH = 32  # clients, as far as their pages fit into `PAGE_BYTES`
_SMALLEST_PAGE = 64 << 10

_Page = tuple[int, list[Message], int | None]
"""The arguments of `Attachment.take_page`."""


class BacklogPager:
    """For one partition. Clients take turns, a page each."""

    def __init__(
        self, partition: int, store: Store, budget: QueueBudget, changed: Callable[[Attachment], None]
    ) -> None:
        self._partition = partition
        self._store = store
        self._budget = budget
        self._changed = changed
        self._batches: RetriedBatches[Attachment] = RetriedBatches(
            self._serve,
            lambda attachment: not attachment.is_closed,
            (StoreUnavailableError,),
            "the queues of %d clients",
            _BATCH,
        )

    def add(self, attachment: Attachment) -> None:
        """Read an attachment's next page, retrying until it is closed."""
        self._batches.add(attachment)

    def stop(self) -> None:
        """Cancel all reads."""
        self._batches.stop()

    async def _serve(self, waiting: list[Attachment]) -> None:
        while waiting:
            await self._budget.wait_for_room()
            wanted = [
                (attachment.client_id, attachment.read_from, attachment.byte_credit) for attachment in waiting
            ]
            for page in await asyncio.to_thread(self._read, wanted):
                attachment = waiting.pop(0)  # so that a retry covers only the others
                if not attachment.is_closed:
                    attachment.take_page(*page)
                    self._changed(attachment)

    def _read(self, wanted: Sequence[tuple[str, int, int]]) -> list[_Page]:
        pages = []
        room = PAGE_BYTES
        for client_id, start, credit in wanted:
            size = min(max(2 * credit, _SMALLEST_PAGE), PAGE_BYTES)
            stored = self._store.page(self._partition, client_id, start, size)
            pages.append(
                (start, list(decode_stored(client_id, stored)), stored[-1].offset + 1 if stored else None)
            )
            room -= sum(message.size for message in stored)
            if room <= 0:
                break
        return pages
