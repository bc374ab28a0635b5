"""A topic's end offsets as a barrier: an item is released once the tail has read all that was durable when it entered.

One offset query serves all waiting items. It asks for the high watermark, because an acknowledged record can follow
an open transaction; the barrier then waits for that transaction to end.
"""

from __future__ import annotations

import asyncio
import logging
import queue
import threading
from collections.abc import Callable
from typing import Generic, TypeVar

from confluent_kafka import KafkaException

from kafkaio.connection import Kafka
from kafkaio.offsets import Offsets
from kafkaio.tail import LogTail

log = logging.getLogger(__name__)

Item = TypeVar("Item")

_WARN_AFTER = 2.0  # seconds without end offsets; the query is repeated for as long as it takes
_BACKOFF = 0.1  # seconds


class LogBarrier(Generic[Item]):
    """Holds items until the tail reaches end offsets that were read after they arrived; releases them in order."""

    def __init__(
        self, kafka: Kafka, topic: str, partitions: int, tail: LogTail, release: Callable[[list[Item]], None]
    ) -> None:
        """Start the thread; `release` is called in the event loop."""
        self._topic, self._partitions = topic, partitions
        self._tail = tail
        self._release = release
        self._loop = asyncio.get_running_loop()
        self._next: list[Item] = []
        self._asking = False
        self._queries: queue.SimpleQueue[bool] = queue.SimpleQueue()
        self._stopping = threading.Event()
        self._offsets = Offsets(
            kafka, committed=False, timeout=_WARN_AFTER, is_cancelled=self._stopping.is_set
        )
        self._thread = threading.Thread(target=self._answer, name=f"barrier-{topic}", daemon=True)
        self._thread.start()

    def enter(self, item: Item) -> None:
        """Hold an item; it is released with all others that arrived since the last query began."""
        self._next.append(item)
        if not self._asking:
            self._ask()

    def stop(self) -> None:
        """Stop the thread. Held items are never released."""
        self._stopping.set()
        self._queries.put(False)
        self._thread.join()
        self._offsets.close()

    def _ask(self) -> None:
        self._asking = True
        self._held, self._next = self._next, []
        self._queries.put(True)

    def _answer(self) -> None:
        while self._queries.get():
            logged = ""
            while not self._stopping.is_set():
                try:
                    ends = self._offsets.ends(self._topic, self._partitions)
                except KafkaException as error:
                    cause = error.args[0].str()
                    if cause != logged:  # it may be the same for hours
                        log.warning("Clients are waiting for the end offsets of %s: %s", self._topic, cause)
                        logged = cause
                    self._stopping.wait(_BACKOFF)
                else:
                    self._loop.call_soon_threadsafe(self._tail.when_reached, ends, self._reached)
                    break

    def _reached(self) -> None:
        held, self._asking = self._held, False
        self._release(held)
        if self._next and not self._asking:
            self._ask()
