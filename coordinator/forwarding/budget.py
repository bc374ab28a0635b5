"""The memory of all queues of one forwarder (I24)."""

import asyncio

from coordinator.forwarding.attachment import Attachment
from sluicemq.contracts.read_ahead import ReadAheadBudget

_PAUSE, _MOST_PAUSES = 0.02, 25  # seconds; a node that takes no pages must not stop the others' reads (I14)


class QueueBudget(ReadAheadBudget[Attachment]):
    """It also paces the reads, which would otherwise evict what earlier ones have brought."""

    async def wait_for_room(self) -> None:
        """Before a read. Queues without credit are evicted, and the others get some time to drain."""
        for _ in range(_MOST_PAUSES):
            self.make_room(lambda attachment: not attachment.can_send)
            if self.has_room:
                return
            await asyncio.sleep(_PAUSE)
