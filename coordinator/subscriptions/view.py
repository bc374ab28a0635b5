"""The barrier of I2 for a thread: after `catch_up`, every acknowledged subscription change is known."""

import asyncio
import threading
import time
from collections.abc import Callable

from coordinator.subscriptions.groups import ShareGroups
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.tail import LogTail

_POLL = 0.1  # seconds between checks for shutdown


class SubscriptionView:
    """The groups as of the subscription log's end."""

    def __init__(
        self,
        kafka: Kafka,
        topic: str,
        partitions: int,
        tail: LogTail,
        groups: ShareGroups,
        is_stopping: Callable[[], bool],
    ) -> None:
        self.groups = groups
        self._topic = topic
        self._partitions = partitions
        self._tail = tail
        self._loop = asyncio.get_running_loop()
        self._is_stopping = is_stopping
        self._offsets = Offsets(kafka, is_cancelled=is_stopping)
        self._round_trip = round_trip(kafka)

    def catch_up(self) -> None:
        """Wait until the tail has reached the current end of the log.

        Raises:
            KafkaException: Kafka does not answer.
            KafkaNotReadyError: The tail does not catch up, or the caller is stopping.
        """
        ends = self._offsets.ends(self._topic, self._partitions)
        if all(self._tail.positions[partition] >= end for partition, end in ends.items()):
            return  # without waiting for the event loop, which may be busy
        reached = threading.Event()
        self._loop.call_soon_threadsafe(self._tail.when_reached, ends, reached.set)
        began_at = time.monotonic()
        while not reached.wait(_POLL):
            if self._is_stopping() or time.monotonic() - began_at > self._round_trip.patience():
                raise KafkaNotReadyError("The reader of the subscription log is not catching up")
