"""Finds each topic's latest value or deletion, wherever it is on its way to the view."""

import math
import time
from collections.abc import Callable
from typing import NamedTuple

from coordinator.publishing.value_searches import Since, ValueSearches
from coordinator.retained.service import RetainedService
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord

_QUEUE_CATCH_UP = 1.0  # seconds; several times as long as one takes, so that the queue drains in between


class Value(NamedTuple):
    """A topic's value or deletion."""

    message: PublishRecord
    accepted: Acceptance
    has_passed_hooks: bool = False
    may_be_repeated: bool = True
    offset: int = -1
    """In `tbmq.msg.all`, if that is known."""


class LatestValues:
    """For one thread. Create it in the event loop."""

    def __init__(
        self,
        retained: RetainedService,
        searches: ValueSearches,
        is_stopping: Callable[[], bool],
        *,
        is_for_queue: bool = False,
    ) -> None:
        """`is_for_queue` if the messages wait in this node, and their publishers for an acknowledgement.

        These are concurrent with any value that is written meanwhile, so one catch-up serves many transactions.
        A node that has stalled needs a new one.
        """
        self._retained = retained
        self._searches = searches
        self._barrier = retained.barrier(is_stopping)
        self._current_for = _QUEUE_CATCH_UP if is_for_queue else 0.0
        self._current_until = -math.inf

    def of(self, since: Since) -> dict[str, Value]:
        """Blocks. It may leave out what is from before a topic's time."""
        quota = self._retained.quota
        if quota.allowance.is_loading:
            # Only the last seconds of the log, because spools and delayed messages are read after the load.
            stored, awaited = self._searches.read(since)
            in_hooks = awaited.messages(since)
        else:
            self._catch_up()
            # The hooks come first, because a value is stored before it leaves them.
            in_hooks = self._retained.awaited.messages(since)
            stored = {topic: record for topic in since if (record := quota.winner(topic))}
            stored |= self._searches.forgotten(
                {topic: since[topic] for topic in since.keys() - stored.keys()}
            )
        latest = {topic: self._stored_value(record) for topic, record in stored.items()}
        for message in in_hooks:
            value = Value(message.record, message.accepted, offset=message.offset)
            other = latest.get(message.topic, value)
            latest[message.topic] = max(other, value, key=lambda found: (found.accepted.at_ms, found.offset))
        return latest

    def _catch_up(self) -> None:
        began_at = time.monotonic()
        if began_at < self._current_until:
            return
        self._barrier.catch_up()  # with the intents of the open transactions, …
        self._barrier.catch_up()  # … and with their values, which can follow the offsets that it has asked for
        self._current_until = began_at + self._current_for

    def _stored_value(self, stored: RetainedRecord) -> Value:
        is_withheld = not stored.is_deletion and self._retained.view.withholds(stored)
        may_have_expired = stored.is_deletion and stored.record.properties.message_expiry is not None
        may_be_repeated = not (is_withheld or may_have_expired)
        return Value(stored.record, stored.accepted, stored.stamp is not None, may_be_repeated, stored.offset)
