"""Limits the number of delayed messages in the cluster."""

from __future__ import annotations

import threading
import time
from collections import OrderedDict
from collections.abc import Callable

from kafkaio import Message

_RESERVED_SECONDS = 30.0  # outlasts a transaction; the records of an aborted one are never read


class DelayedQuota:
    """Counts this node's messages as they are written, and other nodes' as they are read. Any thread may use it."""

    def __init__(self, limit: int, clock: Callable[[], float] = time.monotonic) -> None:
        """A `limit` of 0 allows any number."""
        self._limit, self._clock = limit, clock
        self._stored: set[bytes] = set()
        self._reserved_until: OrderedDict[bytes, float] = OrderedDict()
        self._lock = threading.Lock()

    @property
    def waiting(self) -> int:
        """The number of stored and reserved messages."""
        with self._lock:
            reserved, now = self._reserved_until, self._clock()
            while reserved and next(iter(reserved.values())) < now:
                reserved.popitem(last=False)
            return len(self._stored) + len(reserved)

    def has_room(self, count: int = 1) -> bool:
        """Whether this many more messages fit."""
        return not self._limit or self.waiting + count <= self._limit

    def reserve(self, key: bytes) -> None:
        """Count a record that is being written."""
        if self._limit:
            with self._lock:
                self._reserved_until[key] = self._clock() + _RESERVED_SECONDS

    def cancel(self, key: bytes) -> None:
        """Kafka has rejected a reserved record."""
        with self._lock:
            self._reserved_until.pop(key, None)

    def take(self, records: list[Message]) -> None:
        """Apply records of `tbmq.msg.delayed`."""
        with self._lock:
            for record in records:
                key = record.key() or b""
                self._reserved_until.pop(key, None)
                if record.value() is None:
                    self._stored.discard(key)
                else:
                    self._stored.add(key)
