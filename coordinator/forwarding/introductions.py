"""Introduces new APPLICATIONs' Kafka topics to the router, before one message has to go to them all.

The router's task waits some milliseconds for each topic that its producer does not know yet, and all other messages
wait with it. The router introduces topics itself, a few at a time, but only once a minute.
"""

import asyncio
import threading
from collections.abc import Iterable
from contextlib import closing, suppress

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.drain_barrier import UNKNOWN_PER_MARKER, DrainBarrier
from sluicemq.telemetry.background import watched

_MARKER_SECONDS = 5.0


class Introductions:
    """It tries each topic once, because a failure costs only time."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._unknown: set[str] = set()
        self._stopping = threading.Event()
        self._task: asyncio.Task[None] | None = None

    def add(self, client_ids: Iterable[str]) -> None:
        """These clients' topics have just been created."""
        self._unknown.update(map(self._topics.application, client_ids))
        if self._is_worthwhile and (self._task is None or self._task.done()):
            self._task = watched(asyncio.create_task(self._run()))

    def stop(self) -> None:
        """Give up the remaining ones."""
        self._stopping.set()
        if self._task is not None:
            self._task.cancel()

    @property
    def _is_worthwhile(self) -> bool:
        """Fewer would delay the router no longer than one marker does."""
        return len(self._unknown) >= UNKNOWN_PER_MARKER

    async def _run(self) -> None:
        while self._is_worthwhile:
            unknown = self._unknown
            self._unknown = set()
            await asyncio.to_thread(self._introduce, unknown)

    def _introduce(self, unknown: set[str]) -> None:
        with (
            suppress(KafkaIOError),
            closing(DrainBarrier(self._kafka, self._topics, self._stopping.is_set)) as markers,
        ):
            markers.introduce(unknown, _MARKER_SECONDS)
