"""A reader of one whole topic that tracks its positions, so that callers can wait for an offset."""

import asyncio
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

from confluent_kafka import KafkaException, Message

from sluicemq.kafka_config.errors import KafkaNotReadyError, OffsetsRewoundError
from sluicemq.kafka_io.batches import Batch, draining, last_per_key
from sluicemq.kafka_io.offsets import first_ends
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.shared_reader import SharedReader

Compact = Callable[[Iterable[list[Message]]], list[Message]]
"""Reduces consecutive batches of one partition to the records that still matter (at least one), in offset order."""

_WINDOW = 500_000  # records compacted at a time, which bounds memory when every key is distinct
_SLICE = 250  # records taken per loop iteration, because a node may serve clients during a load


class LogTail:
    """Reads every partition of a topic. Create and use it in an event loop, which also runs its callbacks."""

    def __init__(
        self,
        reader: SharedReader,
        topic: str,
        starts: Mapping[int, int],
        take: Callable[[list[Message]], None],
        compact: Compact = last_per_key,
    ) -> None:
        """Prepare to read.

        Args:
            reader: It must report the ends of partitions.
            topic: The Kafka topic.
            starts: The first offset to read, for each partition.
            take: Receives the records.
            compact: What `load` applies before `take`.
        """
        self.positions = dict(starts)
        """By partition, the offset before which `take` has handled everything."""
        self._reader = reader
        self._kafka = reader.kafka
        self._topic = topic
        self._take_records = take
        self._compact = compact
        self._watches: list[tuple[Mapping[int, int], Callable[[], None]]] = []

    async def load(self) -> None:
        """Before `start`, read up to the current end, skipping superseded records without decoding them.

        Raises:
            KafkaNotReadyError: Kafka does not answer.
        """
        ends = await asyncio.to_thread(first_ends, self._kafka, self._topic, len(self.positions))
        cancelled = threading.Event()
        ranges = RangeReader(self._kafka, is_cancelled=cancelled.is_set)
        loop = asyncio.get_running_loop()
        with ThreadPoolExecutor(1, f"load-{self._topic}") as thread:
            try:
                for partition, end in ends.items():
                    batches = ranges.batches(self._topic, partition, self.positions[partition], end)
                    while records := await loop.run_in_executor(thread, self._compact, _window(batches)):
                        remaining = draining(records)
                        while some := list(islice(remaining, _SLICE)):
                            self._take_records(some)
                            await asyncio.sleep(0)
                    self.positions[partition] = end
            except KafkaException as error:
                raise KafkaNotReadyError(
                    f"Cannot load {self._topic}: {error.args[0].str()}. Check Kafka at {self._kafka}."
                ) from None
            finally:
                cancelled.set()

    def start(self) -> None:
        """Follow the topic from `positions`."""
        self._reader.follow(self._topic, self.positions, self._advance)
        self._check_watches()

    def stop(self) -> None:
        """Stop reading; it may block."""
        self._reader.unfollow(self._topic)

    def when_reached(self, ends: Mapping[int, int], reached: Callable[[], None]) -> None:
        """Call back once when these partitions have been read up to these offsets; immediately if they have."""
        if all(self.positions[partition] >= end for partition, end in ends.items()):
            reached()
        else:
            self._watches.append((ends, reached))

    def _advance(self, batch: Batch) -> None:
        for (_, partition), end in batch.ends.items():
            if end < self.positions[partition]:
                raise OffsetsRewoundError(
                    f"{self._topic} partition {partition} ends at offset {end}, but was read up to "
                    f"{self.positions[partition]}: it was recreated or truncated. Restart to reload it."
                )
        if batch.records:
            self._take_records(batch.records)
        for (_, partition), position in batch.positions().items():
            self.positions[partition] = max(position, self.positions[partition])
        self._check_watches()

    def _check_watches(self) -> None:
        watches = self._watches
        self._watches = []
        for ends, reached in watches:
            self.when_reached(ends, reached)


def _window(batches: Iterator[list[Message]]) -> Iterator[list[Message]]:
    count = 0
    while count < _WINDOW and (records := next(batches, None)):
        count += len(records)
        yield records
