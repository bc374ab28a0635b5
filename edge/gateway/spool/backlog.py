"""The messages that are on disk and not yet in the cluster."""

import asyncio
import secrets
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from edge.gateway.spool.batches import Batch
from edge.gateway.spool.database import SpoolDatabase
from sluicemq.contracts.wall_clock import correction_ms, epoch_ms, uptime_ms

_READ_BYTES = 256 << 10
_STEP_MS = 250  # a smaller difference may only be a pause between reading the two clocks


class Clock:
    """Relates the machine's uptime, which dates spooled messages, to the wall clock.

    A site that boots without its link often has a wrong clock until NTP returns. Wall-clock times would then expire the
    whole backlog.
    """

    def __init__(self) -> None:
        self._booted_at_ms = epoch_ms() - uptime_ms()

    def booted_at_ms(self) -> int:
        """The wall-clock time of uptime 0. It changes only when the clock is set or corrected."""
        if abs((measured := epoch_ms() - uptime_ms()) - self._booted_at_ms) > _STEP_MS:
            self._booted_at_ms = measured
        return self._booted_at_ms


class SpoolBacklog:
    """The event loop's view of the database. Its memory does not depend on the number of messages."""

    def __init__(self, database: SpoolDatabase, checked: dict[str, int]) -> None:
        self.checked = checked
        """By stream, `booted_at_ms` of the recent processes that learnt the cluster's time."""
        self.database = database
        self.clock = Clock()
        self.stream = secrets.token_urlsafe(9)
        """New for each process, so that a wiped or restored spool never reuses a position."""
        self.messages, self.size_bytes, self.last = database.totals()
        self.forwarded = 0
        """The last sequence number that the coordinator has committed."""
        self._oldest_uptime_ms = 0
        self._newest: Sequence[Batch] = ()
        self._grown = asyncio.Event()
        self._thread = ThreadPoolExecutor(1, "spool")
        for batch in database.read(0, 1):
            self.set_oldest(batch)

    @property
    def age(self) -> float:
        """Seconds for which the oldest message has waited."""
        return (uptime_ms() - self._oldest_uptime_ms) / 1_000 if self.messages else 0.0

    def set_oldest(self, batch: Batch) -> None:
        """Measure `age` from this batch's first message."""
        arrived_at_ms = self.booted_at_ms(batch) + batch.uptime_ms
        self._oldest_uptime_ms = min(arrived_at_ms - self.clock.booted_at_ms(), uptime_ms())

    def booted_at_ms(self, batch: Batch) -> int:
        """What turns a batch's uptimes into wall-clock times. Those of this process follow a corrected clock.

        If an earlier process never reached the cluster, its clock is taken to have been as wrong as the present one.
        """
        if batch.stream == self.stream:
            return self.clock.booted_at_ms()
        return self.checked.get(batch.stream, batch.booted_at_ms + correction_ms())

    def add(self, batches: Sequence[Batch]) -> None:
        """Count one or more batches that have become durable."""
        if not self.messages:
            self.set_oldest(batches[0])
        self.messages += sum(batch.length for batch in batches)
        self.size_bytes += sum(len(batch.data) for batch in batches)
        self.last = batches[-1].last
        self._newest = batches
        self._grown.set()

    def remove(self, batch: Batch) -> None:
        """Discount the oldest batch. The next write deletes it."""
        self.messages -= batch.length
        self.size_bytes -= len(batch.data)
        self.forwarded = batch.last

    async def read(self, after: int) -> Sequence[Batch]:
        """Wait for the next batches behind a sequence number; raises `SpoolError`."""
        while self.last <= after:
            self._grown.clear()
            await self._grown.wait()
        if self._newest and self._newest[0].first == after + 1:
            return self._newest  # a read would wait for the next commit's fsync
        return await self.in_thread(lambda: self.database.read(after, _READ_BYTES))

    def in_thread[T](self, work: Callable[[], T]) -> asyncio.Future[T]:
        """Use the database."""
        return asyncio.wrap_future(self._thread.submit(work))

    async def close(self) -> None:
        """Close the database, after the work that has begun."""
        await self.in_thread(self.database.close)
        self._thread.shutdown()
