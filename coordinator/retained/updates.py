"""Applies the records of `tbmq.msg.retained`, and the passing of time, to the view."""

import asyncio
import logging

from coordinator.retained.awaited import AwaitedValues
from coordinator.retained.quota import RetainedQuota
from coordinator.retained.repairs import Repairs
from coordinator.retained.reviews import Reviews
from sluicemq.contracts import retained_record
from sluicemq.contracts.hooked_record import INTENT, NOTICE_PREFIX, Notice
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.retained_view import RetainedEffect, RetainedView
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.records import position_of, record_headers
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_LONGEST_TIMER = 3_600.0  # seconds; the wall clock may be adjusted meanwhile


class ViewUpdates:
    """The view's only writer."""

    def __init__(
        self,
        view: RetainedView,
        quota: RetainedQuota,
        repairs: Repairs,
        counters: Counters,
        reviews: Reviews,
        awaited: AwaitedValues,
    ) -> None:
        self._awaited = awaited
        self._reviews = reviews
        self._view = view
        self._repairs = repairs
        self._counters = counters
        self._quota = quota
        self.intents = 0
        """How many records with the key `INTENT` it has read."""
        self._is_live = False
        self._stale_at_load: set[str] = set()
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None

    def take(self, batch: list[Message]) -> None:
        """Apply the next records."""
        now_ms = epoch_ms()
        for message in batch:
            key = message.key() or b""
            if key == INTENT:
                self.intents += 1
                continue
            try:
                if key.startswith(NOTICE_PREFIX):
                    self._take_notice(Notice.decode(key, record_headers(message)))
                    continue
                record = retained_record.decode(
                    key, message.value(), record_headers(message), message.timestamp()[1]
                )
            except RecordError as error:
                self._counters.poison_records += 1
                log.warning("Skipping retained record %d:%d: %s", *position_of(message), error)
                continue
            verdict = self._quota.take(record, now_ms, position_of(message))
            if self._is_live:
                self._react(record, verdict)
            elif verdict is RetainedEffect.STALE:
                self._stale_at_load.add(record.topic)
            else:
                self._stale_at_load.discard(record.topic)
        self._schedule_expiry()

    def start(self) -> None:
        """The log is loaded: repair every topic that ends with a stale record, and begin to expire messages."""
        self._is_live = True
        self._quota.allowance.is_loading = False
        while self._stale_at_load:
            if (current := self._view.winner(self._stale_at_load.pop())) is not None:
                self._repairs.restore(current)
        self._reviews.follow_transformations()
        self._expire()

    def stop(self) -> None:
        """Cancel all timers."""
        self._is_live = False
        self._schedule_expiry()
        self._repairs.stop()
        self._reviews.stop()

    def _take_notice(self, notice: Notice) -> None:
        if not notice.is_review:
            self._awaited.take(notice)
        elif self._view.is_current(notice.topic, notice.partition, notice.offset):
            self._reviews.decided(notice.topic)

    def _react(self, record: RetainedRecord, verdict: RetainedEffect) -> None:
        topic = record.topic
        if verdict is RetainedEffect.STALE:
            if (current := self._view.winner(topic)) is not None:
                self._repairs.stale(record.record.node, current)
        elif verdict is RetainedEffect.NEW:
            self._repairs.cancel(topic)
            self._reviews.changed(topic)
        elif (
            record.is_deletion or self._view.get(topic) is not None
        ):  # otherwise it repeats an expired message
            self._repairs.cancel(topic)

    def _schedule_expiry(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
        expiry_ms = self._view.next_expiry_ms()
        if expiry_ms is not None and self._is_live:
            wait = max(0.0, (expiry_ms - epoch_ms()) / 1_000)
            self._timer = self._loop.call_later(min(wait, _LONGEST_TIMER), self._expire)

    def _expire(self) -> None:
        for tombstone in self._quota.expire(epoch_ms()):
            self._repairs.expired(tombstone)
            self._reviews.changed(tombstone.topic)
        self._schedule_expiry()
