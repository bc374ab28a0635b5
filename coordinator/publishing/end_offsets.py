"""Current high watermarks for callers in the event loop. One request serves all who wait."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor

from kafkaio import Kafka, KafkaException
from kafkaio.offsets import Offsets, Partition
from kafkaio.retried_batches import RetriedBatches

Ends = Mapping[Partition, int]
_Query = tuple[Collection[Partition], Callable[[Ends], None]]


class EndOffsets:
    """Connects on first use."""

    def __init__(self, kafka: Kafka) -> None:
        self._stopping = threading.Event()
        self._offsets = Offsets(kafka, committed=False, is_cancelled=self._stopping.is_set)
        self._thread = ThreadPoolExecutor(1, "end-offsets")
        self._batches: RetriedBatches[_Query] = RetriedBatches(
            self._query, lambda _: True, (KafkaException,), "End offsets for %d requests"
        )

    def get(self, partitions: Collection[Partition], answered: Callable[[Ends], None]) -> None:
        """Call back with end offsets that were read after this call, however long that takes."""
        if not self._stopping.is_set():
            self._batches.add((partitions, answered))

    async def stop(self) -> None:
        """Drop the open queries, and disconnect."""
        self._stopping.set()
        self._batches.stop()
        await asyncio.to_thread(self._thread.shutdown)
        await asyncio.to_thread(self._offsets.close)

    async def _query(self, batch: list[_Query]) -> None:
        wanted = {partition for partitions, _ in batch for partition in partitions}
        ends = await asyncio.wrap_future(self._thread.submit(self._offsets.ends_of, wanted))
        for _, answered in batch:
            answered(ends)
