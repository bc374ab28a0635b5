"""Tells a forwarder when a client that is not attached is really not connected (I23).

An edge goes on delivering what it has while no coordinator runs. A new forwarder does not know its clients yet, and
their acknowledgements wait in the edge's uplink. It would count those messages as dropped. So it first waits until the
intake has passed the present end of each uplink, or that edge's lease has ended.
"""

import asyncio
from contextlib import suppress

from coordinator.leases import Leases
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.telemetry.background import watched


class UplinkBarrier:
    """For one term of a partition's forwarder, in the event loop."""

    def __init__(self, leases: Leases, offsets: Offsets, topics: KafkaTopics) -> None:
        self._leases = leases
        self._offsets = offsets
        self._topics = topics
        self._ends: dict[str, int] | None = None
        """By node, those of the uplinks that it still waits for. None until Kafka has told them."""
        self._task: asyncio.Task[None] | None = None

    @property
    def is_passed(self) -> bool:
        """As of the last `tick`."""
        return self._ends == {}

    def tick(self) -> None:
        """Look at the intake's progress."""
        if self._ends is not None:
            self._ends = {node: end for node, end in self._ends.items() if self._leases.awaits(node, end)}
        elif self._task is None or self._task.done():
            self._task = watched(asyncio.create_task(self._ask()))

    def lost(self, node: str) -> None:
        """The forwarder has forgotten a silent node's clients. With a long lease, they are still connected."""
        if any(holder == node for holder, _ in self._leases.holders):
            self.stop()
            self._ends = None

    def stop(self) -> None:
        """Cancel the current request."""
        if self._task is not None:
            self._task.cancel()

    async def _ask(self) -> None:
        if not await asyncio.to_thread(self._leases.catch_up):
            return
        uplinks = {(self._topics.uplink(node), 0): node for node, _ in self._leases.holders}
        with suppress(KafkaException):  # the next tick asks again
            ends = await asyncio.to_thread(self._offsets.ends_of, uplinks) if uplinks else {}
            self._ends = {uplinks[uplink]: end for uplink, end in ends.items()}
