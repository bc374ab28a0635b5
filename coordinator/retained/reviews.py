"""Sends the retained values that have not passed the present transformations through them (ADR 64).

They were stored before the transformations were switched on or edited, and no subscriber gets them meanwhile. A review
is a record of `tbmq.msg.all`, so it waits there for the router. Its result replaces the value, unless a newer one has.
A value that the transformations drop has no result, and stays withheld. A repeated review is harmless.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from itertools import zip_longest

from sluicemq.contracts.hooked_record import REVIEW_PREFIX, TRANSFORMATIONS_TOPIC, encode_review
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.appender import Appender

log = logging.getLogger(__name__)

_ROUND_TOPICS, _ROUND_BYTES = 500, 4 << 20
_PAUSE = 0.05  # seconds between rounds, which leaves the router time for live messages
_STANDBY = 1.0  # seconds between looks at whether this coordinator has become responsible


class Reviews:
    """Runs in the event loop. Each coordinator notes what is due, so that any can take over."""

    def __init__(
        self, view: RetainedView, publishes: str, partitioner: TopicPartitioner, appender: Appender
    ) -> None:
        self._view = view
        self._publishes = publishes
        self._partitioner = partitioner
        self._appender = appender
        self.is_responsible: Callable[[], bool] = lambda: False
        """True on one coordinator of the cluster."""
        self._due: deque[str] = deque()
        self._is_due: set[str] = set()
        self._digest = ""
        self._unconfirmed = 0
        self._timer: asyncio.TimerHandle | None = None
        self._is_stopped = False

    def changed(self, topic: str) -> None:
        """The view has a new record of this topic."""
        if topic == TRANSFORMATIONS_TOPIC:
            self.follow_transformations()
        elif self._digest and topic not in self._is_due and self._withheld(topic) is not None:
            self._due.append(topic)
            self._is_due.add(topic)
            self._schedule(_PAUSE)

    def follow_transformations(self) -> None:
        """If they have changed, all values are due."""
        if self._digest == self._view.transformations:
            return
        self._digest = self._view.transformations
        self._due = deque(held.topic for held in self._view if self._view.withholds(held))
        self._is_due = set(self._due)
        self._schedule(0)

    def stop(self) -> None:
        """Send no more."""
        self._is_stopped = True
        if self._timer is not None:
            self._timer.cancel()

    def _schedule(self, seconds: float) -> None:
        if self._due and self._timer is None and not self._unconfirmed and not self._is_stopped:
            self._timer = asyncio.get_running_loop().call_later(seconds, self._send_round)

    def _send_round(self) -> None:
        self._timer = None
        if not self.is_responsible():
            self._schedule(_STANDBY)
            return
        size = 0
        for _ in range(_ROUND_TOPICS):
            if not self._due or size > _ROUND_BYTES:
                break
            topic = self._due.popleft()
            self._is_due.discard(topic)
            if (stored := self._withheld(topic)) is not None:
                size += self._send(stored)
        self._schedule(_PAUSE)

    def _withheld(self, topic: str) -> RetainedRecord | None:
        held = self._view.get(topic)
        return self._view.winner(topic) if held is not None and self._view.withholds(held) else None

    def _send(self, stored: RetainedRecord) -> int:
        """Returns the payload's size."""
        # Subscriptions from before the announcement have had their copy. Later ones get the result (I9).
        announced = self._view.get(TRANSFORMATIONS_TOPIC)
        offsets = zip_longest(
            stored.subscriptions_read, announced.subscriptions_read if announced else (), fillvalue=0
        )
        key, payload, headers = encode_review(replace(stored, subscriptions_read=tuple(map(max, offsets))))
        partition = self._partitioner.partition(key.removeprefix(REVIEW_PREFIX.encode()))
        self._unconfirmed += 1
        self._appender.enqueue(self._publishes, payload, key, headers, self._confirmed, partition)
        return len(payload)

    def _confirmed(self, error: KafkaError | None, _record: Message) -> None:
        self._unconfirmed -= 1
        if error is not None:
            log.warning("A retained message cannot pass the transformations, and stays withheld: %s", error)
        self._schedule(_PAUSE)
