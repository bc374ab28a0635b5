"""Waits until the router has written all earlier publishes to a persistent session's log.

A probe's answer on a downlink does not prove that, because the router's writes have an order only within a partition.
"""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import PositionRecord
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.drain_barrier import DrainBarrier
from sluicemq.kafka_io.retried_batches import RetriedBatches
from sluicemq.kafka_io.router_position import read_position

_MARKER_SECONDS = 15.0  # then it is sent again: a router that starts answers no earlier marker
_REMEMBERED = 10_000  # logs; a forgotten one costs another marker


class Waiter(NamedTuple):
    """What waits for one Kafka topic."""

    log: str
    passed: Callable[[], None]
    is_wanted: Callable[[], bool]


class RoutedBarrier:
    """All that enter during one round of markers share the next."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._stopping = threading.Event()
        self._thread = ThreadPoolExecutor(1, "routed-barrier")
        self._markers: DrainBarrier | None = None
        self._routed: dict[str, dict[int, int]] = {}
        self._batches: RetriedBatches[Waiter] = RetriedBatches(
            self._pass,
            lambda waiter: waiter.is_wanted(),
            (KafkaException, KafkaIOError, TimeoutError),
            "the router's progress for the retained messages of %d SUBSCRIBEs",
        )
        self._position: PositionRecord | None = None
        self._position_reads: RetriedBatches[Callable[[], None]] = RetriedBatches(
            self._read_position,
            lambda _: not self._stopping.is_set(),
            (KafkaException, KafkaIOError, RecordError),
            "the router's position for the retained messages of %d SUBSCRIBEs",
        )

    def has_passed(self, log: str, partition: int, offset: int) -> bool:
        """Whether a log is known to have its messages up to this position of `tbmq.msg.all`."""
        if offset < self._routed.get(log, {}).get(partition, 0):
            return True
        stored = self._position
        if stored is None or log in stored.paused or log in stored.resumed:
            return False
        return offset < (stored.offsets or {}).get(str(partition), 0)

    def read_position(self, done: Callable[[], None]) -> None:
        """Call back once `has_passed` knows the position that the router has stored, which needs no running router."""
        self._position_reads.add(done)

    def enter(self, waiter: Waiter) -> None:
        """Call back once the log has its messages of all that is published by now."""
        self._batches.add(waiter)

    async def stop(self) -> None:
        """End the thread. Nobody is called back."""
        self._stopping.set()
        self._batches.stop()
        self._position_reads.stop()
        await asyncio.to_thread(self._thread.shutdown)
        if self._markers is not None:
            await asyncio.to_thread(self._markers.close)

    async def _pass(self, waiters: list[Waiter]) -> None:
        logs = {waiter.log for waiter in waiters}
        if self._stopping.is_set():
            return
        offsets = await asyncio.get_running_loop().run_in_executor(self._thread, self._prove, logs)
        if len(self._routed) > _REMEMBERED:
            self._routed.clear()
        self._routed |= dict.fromkeys(logs, offsets)
        for waiter in waiters:
            waiter.passed()

    async def _read_position(self, callbacks: list[Callable[[], None]]) -> None:
        self._position = await asyncio.to_thread(
            read_position, self._kafka, self._topics, self._stopping.is_set
        )
        for done in callbacks:
            done()

    def _prove(self, logs: set[str]) -> dict[int, int]:
        self._markers = self._markers or DrainBarrier(self._kafka, self._topics, self._stopping.is_set)
        return self._markers.routed_to(logs, _MARKER_SECONDS)
