"""Current high watermarks for callers in the event loop. One request serves all who wait."""

import asyncio
import logging
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.offset_query import OffsetQuery
from sluicemq.kafka_io.query_client import LATEST, Partition
from sluicemq.kafka_io.shared_clients import shared_clients

log = logging.getLogger(__name__)

Ends = Mapping[Partition, int]
_Caller = tuple[Collection[Partition], Callable[[Ends], None]]

_TICK = 0.1  # seconds between checks of a query that has no answer
_WARN_AFTER = 2.0  # seconds without an answer


class EndOffsets:
    """Create and use it in the event loop."""

    def __init__(self, kafka: Kafka) -> None:
        self._clients = shared_clients(kafka)
        self._loop = asyncio.get_running_loop()
        self._query: OffsetQuery | None = None
        self._served: list[_Caller] = []
        self._waiting: list[_Caller] = []
        self._timer: asyncio.TimerHandle | None = None
        self._logged = ""
        self._is_stopped = False

    def get(self, partitions: Collection[Partition], answered: Callable[[Ends], None]) -> None:
        """Call back with end offsets that were read after this call, however long that takes."""
        self._waiting.append((partitions, answered))
        self._ask()

    def stop(self) -> None:
        """Drop the open queries."""
        self._is_stopped = True
        self._query = None

    def _ask(self) -> None:
        if self._query is not None or not self._waiting or self._is_stopped:
            return
        self._served = self._waiting
        self._waiting = []
        self._logged = ""
        wanted = {partition for partitions, _ in self._served for partition in partitions}
        self._query = OffsetQuery(self._clients, wanted, LATEST, committed=False, wake=self._wake)
        if self._timer is None:
            self._timer = self._loop.call_later(_TICK, self._tick)

    def _wake(self) -> None:
        with suppress(RuntimeError):  # the loop has closed
            self._loop.call_soon_threadsafe(self._advance)

    def _advance(self) -> None:
        if self._query is None or (ends := self._query.advance()) is None:
            return
        served = self._served
        self._query = None
        self._ask()
        for _, answered in served:
            answered(ends)

    def _tick(self) -> None:
        self._advance()  # first: the answer may only have waited for this loop
        self._timer = None
        if (query := self._query) is None:
            return
        self._timer = self._loop.call_later(_TICK, self._tick)
        if query.age > self._clients.round_trip.limit(_WARN_AFTER):
            self._clients.failing_since(query.began_at)
            if (cause := query.error.str()) != self._logged:  # it may be the same for hours
                log.warning("Clients are waiting for the end offsets of %s: %s", query.topics[0], cause)
                self._logged = cause
