"""Batches the writes that must not take effect after their connection's session has moved."""

import asyncio
import logging
import threading
from collections import deque
from collections.abc import Callable, Container
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from coordinator.publishing.node_transactions import NodeTransactions, Record, Results
from coordinator.publishing.records import Prepared
from sluicemq.contracts.link.port import FENCED, Done
from sluicemq.contracts.record_sizes import record_bytes
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.groups.stalls import Stalls
from sluicemq.telemetry.background import watched
from sluicemq.telemetry.health import Failure

log = logging.getLogger(__name__)

_BATCH, _BATCH_BYTES = 1_000, 4 << 20  # keep a transaction well within its timeout
_SUBJECT = "transaction"
_IDLE = 1.0  # seconds between checks of the producer's timeout


class _Write(NamedTuple):
    connection_id: str
    item: Prepared | Record
    done: Done


class FencedWriter:
    """Runs in the event loop. A write takes effect once, unless it is rejected or `FENCED`. Messages stay in order."""

    def __init__(self, open_transactions: Callable[[Callable[[], bool]], NodeTransactions]) -> None:
        """`open_transactions` gets a function that says whether the writer is stopping."""
        self._stopping = threading.Event()
        self._transactions = open_transactions(self._stopping.is_set)
        self._thread = ThreadPoolExecutor(1, "fenced-writer")
        self._stalls = Stalls("Retained messages, QoS 2 and discards")
        self._queue: deque[_Write] = deque()
        self._has_work = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    @property
    def superseded(self) -> Container[str]:
        """The connections whose writes are fenced."""
        return self._transactions.superseded

    async def refresh(self, seconds: float) -> None:
        """Bring `superseded` up to date, unless that takes too long. One unavailable topic must not stop publishes."""
        with suppress(TimeoutError, KafkaException, KafkaNotReadyError):
            await asyncio.wait_for(asyncio.to_thread(self._transactions.note_disconnects), seconds)

    def start(self) -> None:
        """Connect in the background."""
        self._task = watched(asyncio.create_task(self._run()))

    async def stop(self) -> None:
        """Finish the current transaction. Queued writes get no result."""
        self._stopping.set()
        if self._task is not None:
            self._task.cancel()
        await asyncio.to_thread(self._thread.shutdown)
        await asyncio.to_thread(self._transactions.close)

    def failure(self) -> Failure | None:
        """Why transactions keep failing, if they do; a `sluicemq.telemetry.health.Check`."""
        return self._stalls.failure()

    def write(self, connection_id: str, item: Prepared | Record, done: Done) -> None:
        """Queue a write. The caller bounds how many are pending."""
        if not self._queue:
            self._has_work.set()
        self._queue.append(_Write(connection_id, item, done))

    async def _run(self) -> None:
        await self._recover()
        while True:
            if not self._queue:
                self._stalls.end(_SUBJECT)
                self._has_work.clear()
                timer = asyncio.get_running_loop().call_later(_IDLE, self._has_work.set)
                await self._has_work.wait()
                timer.cancel()
            if self._transactions.is_outdated:
                await self._recover()
            if batch := self._next_batch():
                await self._commit(batch)

    def _next_batch(self) -> list[_Write]:
        """Its messages precede its other records."""
        messages: list[_Write] = []
        records: list[_Write] = []
        size = 0
        superseded = self.superseded
        while self._queue and len(messages) + len(records) < _BATCH and size < _BATCH_BYTES:
            connection_id, item, done = write = self._queue.popleft()
            if connection_id in superseded or (isinstance(item, Prepared) and item.message.is_withdrawn()):
                asyncio.get_running_loop().call_soon(done, FENCED)
            else:
                (messages if isinstance(item, Prepared) else records).append(write)
                size += _size(item)
        return messages + records

    async def _commit(self, batch: list[_Write]) -> None:
        results = await self._attempt(partial(self._transactions.commit, [write.item for write in batch]))
        if results is None:
            results = await self._recover()
        if results:
            self._stalls.end(_SUBJECT)
        self._queue.extendleft(reversed([write for index, write in enumerate(batch) if index not in results]))
        asyncio.get_running_loop().call_soon(_report, batch, results)  # after the next batch has begun

    async def _recover(self) -> Results:
        while True:
            await asyncio.sleep(self._stalls.backoff(_SUBJECT))
            if (results := await self._attempt(self._transactions.recover)) is not None:
                return results

    async def _attempt(self, step: Callable[[], Results]) -> Results | None:
        def attempt() -> Results | None:
            try:
                return step()
            except Exception as error:
                # It is handled in this thread, because its traceback holds the producer, whose destructor blocks.
                self._stalls.failed([_SUBJECT], "cannot complete a Kafka transaction", error)
                return None

        return await asyncio.wrap_future(self._thread.submit(attempt))


def _report(batch: list[_Write], results: Results) -> None:
    for index, result in results.items():
        try:
            batch[index].done(result)
        except Exception:  # One client's fault must not leave the others without their results (I10).
            log.exception("Handling the result of a transaction failed")


def _size(item: Prepared | Record) -> int:
    if isinstance(item, Record):
        return record_bytes(item.key, item.value, item.headers)
    return item.message.record_bytes + (len(item.routes[1]) if item.routes else 0)
