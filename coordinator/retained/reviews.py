"""Sends the retained values that have not passed the present transformations through them (ADR 64).

They were stored before the transformations were switched on or edited, and no subscriber gets them meanwhile. A review
is a record of `tbmq.msg.all`, so it waits there for the router. Its result replaces the value, unless a newer one has.
A value that the transformations drop has no result, and stays withheld. A repeated review is harmless.

A result is not delivered live, so a read waits until the values that it matches have one, or are known to be dropped.
"""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Collection
from functools import partial

from sluicemq.contracts.hooked_record import REVIEW_PREFIX, TRANSFORMATIONS_TOPIC, encode_review
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.formats.topics import matches
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.appender import Appender

log = logging.getLogger(__name__)

_ROUND_TOPICS, _ROUND_BYTES = 500, 4 << 20
_PAUSE = 0.05  # seconds between rounds, which leaves the router time for live messages
_STANDBY = 1.0  # seconds between looks at whether this coordinator has become responsible
_RECHECK = 0.2  # seconds between looks at the reads that wait
_REPEAT = 30.0  # seconds without any outcome, after which the reviews that they wait for are sent again
_MOST_COMPARED = 100  # while more values are undecided, every wildcard is assumed to match one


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
        self._undecided: set[str] = set()
        """The topics of the withheld values, except those that the transformations are known to drop."""
        self._reads: list[tuple[Collection[str], Callable[[], None]]] = []
        self._progressed_at = 0.0
        self._digest = ""
        self._unconfirmed = 0
        self._timer: asyncio.TimerHandle | None = None
        self._is_stopped = False

    def changed(self, topic: str) -> None:
        """The view has a new record of this topic."""
        if topic == TRANSFORMATIONS_TOPIC:
            self.follow_transformations()
        elif self._digest and self._withheld(topic) is not None:
            self._undecided.add(topic)
            self._make_due(topic)
        elif topic in self._undecided:
            self.decided(topic)

    def decided(self, topic: str) -> None:
        """No further result for this topic's value is to be expected."""
        self._undecided.discard(topic)
        self._progressed_at = time.monotonic()

    def after(self, filters: Collection[str], proceed: Callable[[], None]) -> None:
        """Call back, perhaps at once, when no value that matches these filters is undecided."""
        if not self._undecided or not any(map(self._is_undecided, filters)):
            proceed()
            return
        if not self._reads:
            asyncio.get_running_loop().call_later(_RECHECK, self._recheck)
        self._reads.append((filters, proceed))

    def follow_transformations(self) -> None:
        """If they have changed, all values are due."""
        if self._digest == self._view.transformations:
            return
        self._digest = self._view.transformations
        self._due = deque(held.topic for held in self._view if self._view.withholds(held))
        self._is_due = set(self._due)
        self._undecided = set(self._due)
        self._schedule(0)

    def stop(self) -> None:
        """Send no more."""
        self._is_stopped = True
        if self._timer is not None:
            self._timer.cancel()

    def _make_due(self, topic: str) -> None:
        if topic not in self._is_due:
            self._due.append(topic)
            self._is_due.add(topic)
            self._schedule(_PAUSE)

    def _is_undecided(self, filter: str) -> bool:
        if "+" not in filter and "#" not in filter:
            return filter in self._undecided
        if len(self._undecided) > _MOST_COMPARED:
            return self._view.may_match(filter)
        return any(matches(filter, topic) for topic in self._undecided)

    def _recheck(self) -> None:
        reads = self._reads
        self._reads = []
        for filters, proceed in () if self._is_stopped else reads:
            self.after(filters, proceed)
        if self._reads and not self._due and time.monotonic() - self._progressed_at > _REPEAT:
            for topic in self._undecided:
                self._make_due(topic)

    def _schedule(self, seconds: float) -> None:
        if self._due and self._timer is None and not self._unconfirmed and not self._is_stopped:
            self._timer = asyncio.get_running_loop().call_later(seconds, self._send_round)

    def _send_round(self) -> None:
        self._timer = None
        # A coordinator that has started since does not know which values were dropped, and must ask for itself.
        if not self.is_responsible() and not self._reads:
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
        key, payload, headers = encode_review(stored)
        partition = self._partitioner.partition(key.removeprefix(REVIEW_PREFIX.encode()))
        self._unconfirmed += 1
        self._appender.enqueue(
            self._publishes, payload, key, headers, partial(self._confirmed, stored.topic), partition
        )
        return len(payload)

    def _confirmed(self, topic: str, error: KafkaError | None, _record: Message) -> None:
        self._unconfirmed -= 1
        self._progressed_at = time.monotonic()
        if error is not None:
            log.warning("A retained message cannot pass the transformations, and stays withheld: %s", error)
            self.decided(topic)
        self._schedule(_PAUSE)
