"""Decides whether a message may be retained. Every path that stores one asks here; reading the log never does."""

import logging
import threading
import time
from collections import Counter, OrderedDict
from collections.abc import Callable
from dataclasses import dataclass

from coordinator.allowance import StartupAllowance
from coordinator.retained.awaited import AwaitedValues
from sluicemq.contracts import publish_record
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.publish_record import RETAIN_HEADERS
from sluicemq.contracts.quotas import RETAINED, RETAINED_BYTES, QuotaUsage, fits
from sluicemq.contracts.retained_record import HookStamp, RetainedRecord
from sluicemq.contracts.retained_view import RetainedEffect, RetainedView, charged_bytes
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.formats.errors import RecordError
from sluicemq.formats.mount_points import TENANT_ID_PREFIX, split_client_id
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.log_throttle import LogThrottle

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
    tenant: str = ""
    """That of the first message's publisher; empty for none."""


class RetainedQuota:
    """Counts this node's messages as they are admitted, and other nodes' as they are read. Any thread may use it."""

    def __init__(
        self,
        view: RetainedView,
        max_messages: int,
        max_bytes: int,
        counters: Counters,
        clock: Callable[[], float] = time.monotonic,
        tenants: TenantRecords | None = None,
    ) -> None:
        """A limit of 0 allows any amount. Change the view only through `take` and `expire`."""
        self.view = view
        self.awaited = AwaitedValues()
        self._tenants = tenants or TenantRecords()
        self._counters = counters
        self._clock = clock
        self._max_messages = max_messages
        self._max_bytes = max_bytes
        self.allowance = StartupAllowance(max_messages, max_bytes)
        self._reserved: OrderedDict[str, _Reservation] = OrderedDict()
        self._added_messages = self._added_bytes = 0
        self._tenants_added_messages: Counter[str] = Counter()
        self._tenants_added_bytes: Counter[str] = Counter()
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

    def admit(
        self, message: InboundMessage, *, can_wait: bool = False, stamp: HookStamp | None = None
    ) -> bool:
        """Reserve room for a message with RETAIN; False if it must be rejected.

        Only a client that waits for an acknowledgement can be told. Any other message without room loses its RETAIN
        flag here, so that current subscribers still get it. A result of transformations comes with its `stamp`.

        Raises:
            StillLoadingError: Only with `can_wait`.
        """
        if not message.payload or not (size := _size_of(message)):
            return True
        size += stamp.size if stamp else 0
        tenant = (
            split_client_id(message.client_id)[0] if message.client_id.startswith(TENANT_ID_PREFIX) else ""
        )
        with self._lock:
            if self.allowance.is_loading:
                if can_wait:
                    self.allowance.spend(size)
            elif setting := self._exceeded(message.topic, size, tenant, is_result=stamp is not None):
                return self._handle_excess(message, setting)
            reservation = self._reserved.setdefault(message.topic, _Reservation(tenant=tenant))
            reservation.writes += 1
            reservation.size = max(reservation.size, size)
            reservation.until = self._clock() + _RESERVED_SECONDS
            self._reserved.move_to_end(message.topic)
            self._recount(message.topic)
        return True

    def has_value(self, topic: str) -> bool:
        """Whether a topic has a value, or one that this node has admitted."""
        with self._lock:
            return self.view.get(topic) is not None or topic in self._reserved

    def winner(self, topic: str) -> RetainedRecord | None:
        """`RetainedView.winner` for another thread, which must not see a change half done."""
        with self._lock:
            return self.view.winner(topic)

    def take(self, record: RetainedRecord, now_ms: int, position: tuple[int, int]) -> RetainedEffect:
        """`RetainedView.take`, which ends the record's reservation."""
        with self._lock:
            effect = self.view.take(record, now_ms, position)
            if (reservation := self._reserved.get(record.topic)) is not None:
                if not record.is_deletion:
                    reservation.writes -= 1
                self._recount(record.topic)
        return effect

    def expire(self, now_ms: int) -> list[RetainedRecord]:
        """`RetainedView.expire`."""
        with self._lock:
            tombstones = self.view.expire(now_ms)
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
            self.view.charged_messages + self._added_messages,
            self.view.charged_bytes + self._added_bytes,
        )

    def _exceeded(self, topic: str, size: int, tenant: str, *, is_result: bool) -> str | None:
        """The setting that leaves no room for a message."""
        held = self.view.get(topic)
        reservation = self._reserved.get(topic)
        before = max(held.size if held else 0, reservation.size if reservation else 0)
        quota = self._max_messages, self._max_bytes
        setting = _exceeded(self._used(), quota, before, size)
        if setting is None and not is_result:
            # While the router is down, the messages that wait for it outlast their reservations.
            setting = _exceeded((len(self.awaited), self.awaited.charged_bytes), quota, before, size)
        if setting is not None or not tenant:
            return setting
        limits = self._tenants.limits_of(tenant)
        used = (
            self.view.tenant_messages[tenant] + self._tenants_added_messages[tenant],
            self.view.tenant_bytes[tenant] + self._tenants_added_bytes[tenant],
        )
        if _exceeded(used, (limits.retained or 0, limits.retained_bytes or 0), before, size):
            return f"the limits of the tenant {tenant!r}"
        return None

    def _recount(self, topic: str) -> None:
        """Update what a reservation adds to the view's totals."""
        reservation = self._reserved[topic]
        held = self.view.get(topic)
        added_messages = added_bytes = 0
        if reservation.writes:
            added_messages = int(held is None)
            added_bytes = max(reservation.size - (held.size if held else 0), 0)
        else:
            del self._reserved[topic]
        self._added_messages += added_messages - reservation.added_messages
        self._added_bytes += added_bytes - reservation.added_bytes
        if reservation.tenant:
            self._tenants_added_messages[reservation.tenant] += added_messages - reservation.added_messages
            self._tenants_added_bytes[reservation.tenant] += added_bytes - reservation.added_bytes
        reservation.added_messages = added_messages
        reservation.added_bytes = added_bytes

    def _handle_excess(self, message: InboundMessage, setting: str) -> bool:
        is_published = not (message.qos and message.connection_id)
        if is_published:
            self._counters.retained_not_stored += 1
            clear_retain(message)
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


def clear_retain(message: InboundMessage) -> None:
    """Make it an ordinary message."""
    message.retain = False
    message.headers = [
        RETAIN_HEADERS[False] if header == RETAIN_HEADERS[True] else header for header in message.headers
    ]


def _exceeded(used: tuple[int, int], limits: tuple[int, int], before: int, size: int) -> str | None:
    """Which of the messages and bytes have no room for a message that replaces one of `before` bytes, or none."""
    (messages, total) = used
    (max_messages, max_bytes) = limits
    if before:
        limit = max_bytes + max_bytes // _HEADROOM
        has_room = size <= max(before, _SMALL_BYTES) or fits(total + size - before, limit)
        return None if has_room else RETAINED_BYTES
    if not fits(messages + 1, max_messages):
        return RETAINED
    return None if fits(total + size, max_bytes) else RETAINED_BYTES


def _size_of(message: InboundMessage) -> int:
    try:
        return charged_bytes(publish_record.decode(message.topic.encode(), message.payload, message.headers))
    except RecordError:  # from another producer; the view skips it
        return 0
