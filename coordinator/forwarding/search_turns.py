"""Runs a forwarder's searches of the log side by side, so that a long one holds up no other (I10)."""

import asyncio
import logging
from collections.abc import Callable
from itertools import cycle
from typing import Any, NamedTuple

from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.searches import RunningSearch, Search
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import KafkaException
from sluicemq.telemetry.background import watched

log = logging.getLogger(__name__)

_RETRY = 1.0  # seconds


class _Asker(NamedTuple):
    take: Callable[[Any], None]
    is_waiting: Callable[[], bool]


class SearchTurns:
    """For one partition. As in `CatchUp`, slices start at the newest and the oldest position in turn."""

    def __init__(self, partition: int, ranges: OffsetRangeReader) -> None:
        self._partition = partition
        self._ranges = ranges
        self._running: dict[RunningSearch[Any], _Asker] = {}
        self._task: asyncio.Task[None] | None = None

    def add[Result](
        self,
        search: Search[Result],
        take: Callable[[Result], None],
        is_waiting: Callable[[], bool] = lambda: True,
    ) -> None:
        """Search, and retry, for as long as the caller `is_waiting`. A search that needs no record ends at once."""
        running = RunningSearch(search)
        if running.is_done:
            take(running.result)
            return
        self._running[running] = _Asker(take, is_waiting)
        if self._task is None or self._task.done():
            self._task = watched(asyncio.create_task(self._run()))

    def stop(self) -> None:
        """Cancel all searches."""
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()
        ranges = self._ranges
        for choose in cycle((max, min)):
            if not (searches := list(self._running)):
                return
            start = choose(search.scan.offsets.start for search in searches)
            try:
                await loop.run_in_executor(
                    ranges.search_thread, ranges.advance, self._partition, searches, start
                )
            except (KafkaException, KafkaIOError) as error:
                log.warning("Cannot search the log for %d queues; retrying: %s", len(searches), error)
                await asyncio.sleep(_RETRY)
            for search in searches:
                if not self._running[search].is_waiting():
                    del self._running[search]
                elif search.is_done:
                    self._running.pop(search).take(search.result)
