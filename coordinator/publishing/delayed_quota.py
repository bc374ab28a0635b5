"""Limits the number and size of delayed messages in the cluster."""

import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress

from coordinator.allowance import StartupAllowance
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.quotas import DELAYED, DELAYED_BYTES, QuotaUsage, fits
from sluicemq.contracts.record_sizes import record_bytes
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.records import record_headers

_RESERVED_SECONDS = 30.0  # outlasts a transaction; the records of an aborted one are never read
_SLOT_BYTES = 64  # the id in the key, and the due time


def delayed_bytes(message: InboundMessage) -> int:
    """About the size of a message's record in `tbmq.msg.delayed`."""
    return message.record_bytes + _SLOT_BYTES


class DelayedQuota:
    """Counts this node's messages as they are written, and other nodes' as they are read. Any thread may use it."""

    def __init__(
        self, limit: int, clock: Callable[[], float] = time.monotonic, *, max_bytes: int = 0
    ) -> None:
        """A limit of 0 allows any amount."""
        self._limit = limit
        self._max_bytes = max_bytes
        self._clock = clock
        self.is_limited = bool(limit or max_bytes)
        self.allowance = StartupAllowance(limit, max_bytes)
        # By the hash of the key, which holds a topic of up to 64 KiB.
        self._sizes: dict[int, int] = {}
        self._reserved_until: OrderedDict[int, float] = OrderedDict()
        self._bytes = 0
        self._lock = threading.Lock()

    @property
    def waiting(self) -> int:
        """The number of stored and reserved messages."""
        with self._lock:
            reserved = self._reserved_until
            now = self._clock()
            while reserved and next(iter(reserved.values())) < now:
                self._set(next(iter(reserved)), None)
            return len(self._sizes)

    def usage(self) -> list[QuotaUsage]:
        """The usage of the stored and the reserved messages."""
        return [
            QuotaUsage(DELAYED, self.waiting, self._limit),
            QuotaUsage(DELAYED_BYTES, self._bytes, self._max_bytes),
        ]

    def has_room(self, count: int = 1, size: int = 0) -> bool:
        """Whether this many more messages fit, with this total size."""
        return fits(self.waiting + count, self._limit) and fits(self._bytes + size, self._max_bytes)

    def admits(self, message: InboundMessage, *, can_wait: bool = True) -> bool:
        """`has_room` for a message. While the log is loading, `can_wait` allows `StillLoadingError`."""
        if self.allowance.is_loading and can_wait:
            self.allowance.spend(delayed_bytes(message))
            return True
        return self.has_room(1, delayed_bytes(message))

    def reserve(self, key: bytes, size: int = 0) -> None:
        """Count a record that is being written."""
        if self.is_limited:
            with self._lock:
                self._set(hash(key), size)
                self._reserved_until[hash(key)] = self._clock() + _RESERVED_SECONDS

    def cancel(self, key: bytes) -> None:
        """Kafka has rejected a reserved record."""
        with self._lock:
            if hash(key) in self._reserved_until:
                self._set(hash(key), None)

    def take(self, records: list[Message]) -> None:
        """Apply records of `tbmq.msg.delayed`."""
        with self._lock:
            for record in records:
                key = record.key() or b""
                value = record.value()
                size = None
                if value is not None:
                    with suppress(UnicodeDecodeError, SystemError):  # a header's name that is not UTF-8
                        size = record_bytes(key, value, record_headers(record))
                self._set(hash(key), size)

    def _set(self, hashed: int, size: int | None) -> None:
        self._reserved_until.pop(hashed, None)
        self._bytes -= self._sizes.pop(hashed, 0)
        if size is not None:
            self._sizes[hashed] = size
            self._bytes += size
