"""Fences the transactional ids of a group member's partitions, and keeps one producer for all its transactions.

One is enough: each transaction commits the group's offsets, which Kafka rejects from a member that has lost a
partition, and the next owner's load waits for offsets that are not committed yet.
"""

import threading
from collections.abc import Callable, Collection
from concurrent.futures import CancelledError
from typing import NamedTuple

from confluent_kafka import Producer

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.transactions import fencing_producer

_SPARE_IDS = 3  # one is used up for each broker that takes an unreplicated destination down with it


class Writer(NamedTuple):
    """A producer, and the partition whose transactional id it has."""

    producer: Producer
    partition: int


class Writers:
    """Any thread may use it."""

    def __init__(self, kafka: Kafka, id_of: Callable[[int], str]) -> None:
        self.current: Writer | None = None
        self.blocked: set[str] = set()
        """The ids whose last transaction lost a destination. Their next fencing may use a spare."""
        self._kafka = kafka
        self._id_of = id_of
        self._lock = threading.Lock()
        self._fencing: dict[str, threading.Lock] = {}
        """By id, so that an abandoned load cannot fence a later one."""

    def fence(self, partition: int, cancelled: threading.Event, *, may_use_spare: bool = False) -> Writer:
        """Fence the partition's earlier owners. Blocks; raises `KafkaException` or `CancelledError`."""
        name = self._id_of(partition)
        with self._fencing.setdefault(name, threading.Lock()):
            if cancelled.is_set():
                raise CancelledError(f"partition {partition} was taken away")
            if (current := self.current) is not None and self._id_of(current.partition) == name:
                return current
            spare_ids = _SPARE_IDS if may_use_spare or name in self.blocked else 0
            producer = fencing_producer(self._kafka, name, spare_ids=spare_ids, is_cancelled=cancelled.is_set)
            self.blocked.discard(name)
            with self._lock:
                if self.current is None and not cancelled.is_set():
                    self.current = Writer(producer, partition)
            return Writer(producer, partition)

    def keep_for(self, partitions: Collection[int]) -> None:
        """Drop the producer unless its id is that of one of these partitions."""
        with self._lock:
            if (current := self.current) is not None:
                same = [
                    partition
                    for partition in partitions
                    if self._id_of(partition) == self._id_of(current.partition)
                ]
                self.current = current._replace(partition=same[0]) if same else None
