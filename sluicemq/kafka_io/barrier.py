"""A topic's end offsets as a barrier: an item is released once the tail has read all that was durable when it entered.

One offset query serves all waiting items. It asks for the high watermark, because an acknowledged record can follow
an open transaction; the barrier then waits for that transaction to end.
"""

import asyncio
import threading
import time
from collections.abc import Callable, Hashable

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.batching import Batcher
from sluicemq.kafka_io.end_offsets import EndOffsets, Ends
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.tail import LogTail

_POLL = 0.1  # seconds between checks for shutdown


class LogBarrier[Item]:
    """Holds items until the tail reaches end offsets that were read after they arrived; releases them in order."""

    def __init__(
        self,
        kafka: Kafka,
        topic: str,
        partitions: int,
        tail: LogTail,
        release: Callable[[list[Item]], None],
        *,
        pause: float = 0.0,
    ) -> None:
        """Create and use it in the event loop, which also calls `release`. `pause` is the batch delay."""
        self._pause = pause
        self._batcher = Batcher(self._ask)
        self._partitions = [(topic, number) for number in range(partitions)]
        self._tail = tail
        self._release = release
        self._next: list[Item] = []
        self._asking = False
        self.asked_at = 0.0
        """By `time.monotonic`, when the latest query began."""
        self._ends = EndOffsets(kafka)

    def enter(self, item: Item, sender: Hashable = None, pauses: int = 1) -> None:
        """Hold an item; it is released with all others that arrived since the last query began."""
        self._next.append(item)
        self._batcher.add(sender, pauses)

    def stop(self) -> None:
        """Stop asking. Held items may never be released."""
        self._batcher.cancel()
        self._ends.stop()

    def _ask(self) -> None:
        if self._asking or not self._batcher.is_due:
            return
        self._asking = True
        self.asked_at = time.monotonic()
        self._batcher.begin_now(self._pause)
        self._held = self._next
        self._next = []
        self._ends.get(self._partitions, self._answered)

    def _answered(self, ends: Ends) -> None:
        self._tail.when_reached({number: end for (_, number), end in ends.items()}, self._reached)

    def _reached(self) -> None:
        held = self._held
        self._asking = False
        self._release(held)
        self._ask()


class BlockingBarrier:
    """The same for one thread."""

    def __init__(
        self,
        kafka: Kafka,
        topic: str,
        partitions: int,
        tail: LogTail,
        is_stopping: Callable[[], bool],
        *,
        committed: bool = True,
    ) -> None:
        """Create it in the event loop. With `committed`, it waits for no open transaction."""
        self._topic = topic
        self._partitions = partitions
        self._tail = tail
        self._loop = asyncio.get_running_loop()
        self._is_stopping = is_stopping
        self._offsets = Offsets(kafka, committed=committed, is_cancelled=is_stopping)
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
                raise KafkaNotReadyError(f"The reader of {self._topic} is not catching up")
