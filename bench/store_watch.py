"""Inspects a stack's session store: command counts, memory and log position."""

import time
from typing import Any

import redis

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.stores import open_store

_POLL_SECONDS = 0.2


class StoreWatch:
    """A connection to a Redis or Valkey store; also a context manager."""

    def __init__(self, store: str, kafka: str, topics: KafkaTopics | None = None) -> None:
        """Connect to the store's URL and the stack's Kafka."""
        self._topic = (topics or KafkaTopics()).persisted
        self._server: Any = redis.Redis.from_url(store)
        self._store = open_store(store)
        self._offsets = Offsets(kafka)

    def __enter__(self) -> StoreWatch:
        return self

    def __exit__(self, *_: object) -> None:
        self._server.close()
        self._store.close()

    def used_bytes(self) -> int:
        """Memory that the data take, as the server counts it."""
        return int(self._server.info("memory")["used_memory"])

    def ends(self) -> dict[int, int]:
        """The end of each partition of the persisted log."""
        return self._offsets.ends(self._topic)

    def wait_until_stored(self, ends: dict[int, int], seconds: float) -> None:
        """Wait until the store has reached these offsets; raises `RuntimeError` on timeout."""
        deadline = time.monotonic() + seconds
        behind = dict(ends)
        while behind:
            for partition, end in list(behind.items()):
                position = self._store.partition_position(partition)
                if end == 0 or (position is not None and position.next_offset >= end):
                    del behind[partition]
            if behind:
                if time.monotonic() > deadline:
                    raise RuntimeError(f"the sink has not stored {behind} within {seconds:.0f} s")
                time.sleep(_POLL_SECONDS)
