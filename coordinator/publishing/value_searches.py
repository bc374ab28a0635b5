"""Searches the retained log for what the view lacks: its earlier deletions, and everything while it is loading.

A search reads the log from the late message's time on, which can take long. So a shared loop asks `ahead` first, and
sets those messages aside while a worker searches (I27). Meanwhile the view can forget further deletions. It hands over
those of the topics in question, so an answer stays true.
"""

import logging
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

from coordinator.context import CoordinatorContext
from coordinator.retained.awaited import AwaitedValues
from coordinator.retained.quota import RetainedQuota
from sluicemq.contracts import retained_record
from sluicemq.contracts.hooked_record import NOTICE_PREFIX, Notice
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers

log = logging.getLogger(__name__)

_WORKERS = 3
_KEPT = 10.0  # seconds after the last question, because a spool's next batch has the same topics

Since = Mapping[str, int]
"""By topic, the time from which its values and deletions matter."""


@dataclass(slots=True)
class _Search:
    since: Since
    found: Future[dict[str, RetainedRecord]]
    asked_at: float = 0.0


class ValueSearches:
    """For one thread. Create it in the event loop."""

    def __init__(
        self, context: CoordinatorContext, quota: RetainedQuota, is_stopping: Callable[[], bool]
    ) -> None:
        self._kafka = context.kafka
        self._log = context.topics.retained
        self._partitions = context.partitions[self._log]
        self._quota = quota
        self._is_stopping = is_stopping
        self._workers = ThreadPoolExecutor(_WORKERS, "value-searches")
        self._searches: dict[str, _Search] = {}
        self._watched = quota.view.new_watch()

    def ahead(self, since: Since) -> set[str]:
        """Prepare `forgotten` for the next transaction. Returns the topics that must wait for a worker."""
        self._drop_outdated(since)
        for topic in self._watched.keys() - since.keys() - self._searches.keys():
            del self._watched[topic]
        for topic in since:
            self._watched.setdefault(topic)
        uncertain = self._uncertain(since)
        if new := {topic: at_ms for topic, at_ms in uncertain.items() if topic not in self._searches}:
            self._searches |= dict.fromkeys(new, _Search(new, self._workers.submit(self._deletions, new)))
        for topic in uncertain:
            self._searches[topic].asked_at = time.monotonic()
        return {topic for topic, at_ms in uncertain.items() if not self._has_answer(topic, at_ms)}

    def forgotten(self, since: Since) -> dict[str, RetainedRecord]:
        """The deletions that the view has forgotten. Blocks for the topics that `ahead` has not answered."""
        found = {}
        unanswered = {}
        for topic, at_ms in self._uncertain(since).items():
            if (handed_over := self._watched.get(topic)) is not None:
                found[topic] = handed_over
            elif topic not in self._watched or not self._has_answer(topic, at_ms):
                unanswered[topic] = at_ms
            elif topic in self._searches and (deletion := self._searches[topic].found.result().get(topic)):
                found[topic] = deletion
        return found | self._deletions(unanswered)

    def read(self, since: Since) -> tuple[dict[str, RetainedRecord], AwaitedValues]:
        """Each topic's current record, and its values in the hooks, if they were written since. Blocks."""
        current: dict[str, RetainedRecord] = {}
        awaited = AwaitedValues()
        if not since:
            return current, awaited
        keys = {topic.encode() for topic in since}
        partitions = sorted({partition_of(key, self._partitions) for key in keys})
        offsets = Offsets(self._kafka, committed=False, is_cancelled=self._is_stopping)
        reader = RangeReader(self._kafka, is_cancelled=self._is_stopping)
        starts = offsets.at_time(self._log, min(since.values()), partitions)
        for partition, end in offsets.ends(self._log, partitions).items():
            for record in reader.records(self._log, partition, starts[partition], end):
                key = record.key() or b""
                if key.removeprefix(NOTICE_PREFIX) not in keys:
                    continue
                headers = record_headers(record)
                with suppress(RecordError):  # the view has counted it
                    if key in keys:
                        _take(
                            current,
                            retained_record.decode(key, record.value(), headers, record.timestamp()[1]),
                        )
                    elif not (notice := Notice.decode(key, headers)).is_review:
                        awaited.take(notice)
        return current, awaited

    def _deletions(self, since: Since) -> dict[str, RetainedRecord]:
        current, _ = self.read(since)
        return {topic: record for topic, record in current.items() if record.is_deletion}

    def _uncertain(self, since: Since) -> dict[str, int]:
        times = self._quota.view.earlier_deletions
        return {
            topic: at_ms
            for topic, at_ms in since.items()
            if times.latest_ms(topic) > at_ms and self._quota.winner(topic) is None
        }

    def _has_answer(self, topic: str, at_ms: int) -> bool:
        """For a watched topic. Without a search, nothing was forgotten that matters."""
        if (search := self._searches.get(topic)) is None:
            return True
        return search.since[topic] <= at_ms and search.found.done() and search.found.exception() is None

    def _drop_outdated(self, since: Since) -> None:
        unwanted_at = time.monotonic() - _KEPT
        failure = None
        for topic, search in list(self._searches.items()):
            if not search.found.done():
                continue
            error = search.found.exception()
            is_useless = (
                since[topic] < search.since[topic] if topic in since else search.asked_at < unwanted_at
            )
            if error or is_useless:
                del self._searches[topic]
            failure = error or failure
        if failure:
            log.warning("Cannot search %s for deletions; retrying: %s", self._log, failure)


def _take(current: dict[str, RetainedRecord], record: RetainedRecord) -> None:
    """The highest offset wins, as in the view."""
    known = current.get(record.topic)
    if known is None or known.partition != record.partition or known.offset <= record.offset:
        current[record.topic] = record
