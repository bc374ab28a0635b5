"""Decides whether a message may be retained. Every path that stores one asks here; reading the log never does."""

from __future__ import annotations

import logging
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass

from contracts import publish_record
from contracts.link.port import InboundMessage
from contracts.publish_record import RETAIN_HEADERS
from contracts.quotas import RETAINED, RETAINED_BYTES, QuotaUsage, fits
from contracts.retained_record import RetainedRecord
from contracts.retained_view import RetainedEffect, RetainedView, charged_bytes
from coordinator.allowance import StartupAllowance
from sluicemq.formats.errors import RecordError
from telemetry.counters import Counters
from telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

_RESERVED_SECONDS = 30.0  # outlasts a transaction; the records of an aborted one are never read
_LOG_SECONDS = 10.0
# A topic's values vary in length, and a full quota must not freeze them. So a replacement may grow …
_SMALL_BYTES = 1_024  # … to this size in any case, …
_HEADROOM = 10  # … and further until the quota is exceeded by a tenth.


@dataclass(slots=True)
class _Reservation:
    """A topic's messages that are admitted, but not in the view yet."""

    writes: int = 0
    size: int = 0
    """The size of the largest."""
    until: float = 0.0
    added_messages: int = 0
    added_bytes: int = 0


class RetainedQuota:
    """Counts this node's messages as they are admitted, and other nodes' as they are read. Any thread may use it."""

    def __init__(
        self,
        view: RetainedView,
        max_messages: int,
        max_bytes: int,
        counters: Counters,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """A limit of 0 allows any amount. Change the view only through `take` and `expire`."""
        self._view = view
        self._counters = counters
        self._clock = clock
        self._max_messages = max_messages
        self._max_bytes = max_bytes
        self.allowance = StartupAllowance(max_messages, max_bytes)
        self._reserved: OrderedDict[str, _Reservation] = OrderedDict()
        self._added_messages = self._added_bytes = 0
        self._log_throttle = LogThrottle(_LOG_SECONDS)
        self._lock = threading.Lock()

    def usage(self) -> list[QuotaUsage]:
        """The usage of the stored and the reserved messages."""
        with self._lock:
            messages, size = self._used()
        return [
            QuotaUsage(RETAINED, messages, self._max_messages),
            QuotaUsage(RETAINED_BYTES, size, self._max_bytes),
        ]

    def admit(self, message: InboundMessage, *, can_wait: bool = False) -> bool:
        """Reserve room for a message with RETAIN; False if it must be rejected.

        Only a client that waits for an acknowledgement can be told. Any other message without room loses its RETAIN
        flag here, so that current subscribers still get it.

        Raises:
            StillLoadingError: Only with `can_wait`.
        """
        if not message.payload or not (size := _size_of(message)):
            return True
        with self._lock:
            if self.allowance.is_loading:
                if can_wait:
                    self.allowance.spend(size)
            elif setting := self._exceeded(message.topic, size):
                return self._handle_excess(message, setting)
            reservation = self._reserved.setdefault(message.topic, _Reservation())
            reservation.writes += 1
            reservation.size = max(reservation.size, size)
            reservation.until = self._clock() + _RESERVED_SECONDS
            self._reserved.move_to_end(message.topic)
            self._recount(message.topic)
        return True

    def take(self, record: RetainedRecord, now_ms: int, position: tuple[int, int]) -> RetainedEffect:
        """`RetainedView.take`, which ends the record's reservation."""
        with self._lock:
            effect = self._view.take(record, now_ms, position)
            if (reservation := self._reserved.get(record.topic)) is not None:
                reservation.writes -= not record.is_deletion
                self._recount(record.topic)
        return effect

    def expire(self, now_ms: int) -> list[RetainedRecord]:
        """`RetainedView.expire`."""
        with self._lock:
            tombstones = self._view.expire(now_ms)
            for tombstone in tombstones:
                if tombstone.topic in self._reserved:
                    self._recount(tombstone.topic)
        return tombstones

    def _used(self) -> tuple[int, int]:
        now = self._clock()
        while self._reserved:
            topic, oldest = next(iter(self._reserved.items()))
            if oldest.until >= now:
                break
            oldest.writes = 0
            self._recount(topic)
        return (
            self._view.charged_messages + self._added_messages,
            self._view.charged_bytes + self._added_bytes,
        )

    def _exceeded(self, topic: str, size: int) -> str | None:
        """The setting that leaves no room for a message."""
        messages, total = self._used()
        held, reservation = self._view.get(topic), self._reserved.get(topic)
        if before := max(held.size if held else 0, reservation.size if reservation else 0):
            limit = self._max_bytes + self._max_bytes // _HEADROOM
            has_room = size <= max(before, _SMALL_BYTES) or fits(total + size - before, limit)
            return None if has_room else RETAINED_BYTES
        if not fits(messages + 1, self._max_messages):
            return RETAINED
        return None if fits(total + size, self._max_bytes) else RETAINED_BYTES

    def _recount(self, topic: str) -> None:
        """Update what a reservation adds to the view's totals."""
        reservation, held = self._reserved[topic], self._view.get(topic)
        self._added_messages -= reservation.added_messages
        self._added_bytes -= reservation.added_bytes
        if not reservation.writes:
            del self._reserved[topic]
            return
        reservation.added_messages = int(held is None)
        reservation.added_bytes = max(reservation.size - (held.size if held else 0), 0)
        self._added_messages += reservation.added_messages
        self._added_bytes += reservation.added_bytes

    def _handle_excess(self, message: InboundMessage, setting: str) -> bool:
        is_published = not (message.qos and message.connection_id)
        if is_published:
            self._counters.retained_not_stored += 1
            cleared = RETAIN_HEADERS[False]
            message.retain = False
            message.headers = [cleared if one == RETAIN_HEADERS[True] else one for one in message.headers]
        if self._log_throttle.allows(self._clock()):
            log.warning(
                "The message of client %r on %r is %s: delete retained messages, or raise %s",
                message.client_id[:200],
                message.topic[:80],
                "published, but not retained" if is_published else "rejected",
                setting,
                extra={"client": message.client_id, "topic": message.topic},
            )
        return is_published


def _size_of(message: InboundMessage) -> int:
    try:
        return charged_bytes(publish_record.decode(message.topic.encode(), message.payload, message.headers))
    except RecordError:  # from another producer; the view skips it
        return 0
