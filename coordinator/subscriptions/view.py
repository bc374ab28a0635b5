"""What a dispatcher knows of members, brought up to date: the barrier of I2, for a thread.

Whoever subscribed before a message was published is known when the message is dispatched, and whoever left is not.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable

from coordinator.subscriptions.groups import ShareGroups
from coordinator.subscriptions.tail import SubscriptionTail
from kafkaio import Kafka
from kafkaio.errors import KafkaNotReadyError
from kafkaio.offsets import Offsets

_FAILOVER = 20.0  # seconds to get the end offsets; waiting for a new leader is cheaper than a reload
_PATIENCE = 10.0  # seconds for the tail to get there
_LOOK = 0.1  # seconds between looks at whether to stop


class SubscriptionView:
    """The groups as of the subscription log's end."""

    def __init__(
        self, kafka: Kafka, topic: str, partitions: int, tail: SubscriptionTail, groups: ShareGroups,
        is_stopping: Callable[[], bool],
    ) -> None:  # fmt: skip
        self.groups = groups
        self._topic, self._partitions = topic, partitions
        self._tail = tail
        self._loop = asyncio.get_running_loop()
        self._is_stopping = is_stopping
        self._offsets = Offsets(kafka, timeout=_FAILOVER, is_cancelled=is_stopping)

    def catch_up(self) -> None:
        """Wait until all is known that stands in the log now.

        Raises:
            KafkaException: Kafka does not answer.
            KafkaNotReadyError: The gateway's tail does not get there, or all is about to stop.
        """
        ends = self._offsets.ends(self._topic, self._partitions)
        reached = threading.Event()
        self._loop.call_soon_threadsafe(self._tail.when_reached, ends, reached.set)
        waited = 0.0
        while not reached.wait(_LOOK):
            waited += _LOOK
            if self._is_stopping() or waited > _PATIENCE:
                raise KafkaNotReadyError("The reader of the subscription log is not catching up")

    def close(self) -> None:
        """Let go of the client."""
        self._offsets.close()
