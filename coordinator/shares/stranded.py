"""Finds the appended messages that may have reached a session too late.

When a persistent member leaves, its node or the session's owner changes its subscription, and then returns its queue
to the group. So a message is safe if its member is unchanged after the append. Otherwise that read may have missed
it, unless the log shows it as finished.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

from contracts import persisted_record
from contracts.persisted_log import PendingBacklog
from contracts.persisted_record import Event, EventKind
from coordinator.shares.appends import Queued
from coordinator.shares.commits import changed_members
from coordinator.shares.dispatch import Withdraw
from coordinator.subscriptions.view import SubscriptionView
from kafkaio import Kafka
from kafkaio.batches import offset_of
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.records import record_headers
from sluicemq.formats.errors import RecordError

_ACKNOWLEDGEMENTS = 0.1  # seconds for those that are under way; the dispatcher waits meanwhile
_TICK = 0.02  # seconds between reads


class Stranded:
    """Blocks; raises `KafkaException` or `KafkaNotReadyError`."""

    def __init__(
        self, kafka: Kafka, topic: str, view: SubscriptionView, is_cancelled: Callable[[], bool]
    ) -> None:
        """`topic` is the persisted log."""
        self._topic, self._view = topic, view
        self._offsets = Offsets(kafka, committed=False, is_cancelled=is_cancelled)
        self._reader = RangeReader(kafka, is_cancelled=is_cancelled)

    def among(self, queued: Sequence[Queued]) -> list[Queued]:
        """Those of some durable deliveries that have to be dispatched again."""
        if not queued:
            return []
        changed = changed_members(self._view, [one.write for one in queued])
        if not changed:
            return []
        doubtful = [one for one in queued if (one.write.message.group, one.write.member) in changed]
        # A report has no offset if a retry found the record already written.
        stranded = [one for one in doubtful if one.offset < 0]
        deadline = time.monotonic() + _ACKNOWLEDGEMENTS
        for number in {one.partition for one in doubtful}:
            if own := [one for one in doubtful if one.partition == number and one.offset >= 0]:
                stranded += self._unfinished(number, own, deadline)
        return stranded

    def _unfinished(self, partition: int, doubtful: list[Queued], deadline: float) -> list[Queued]:
        queues: defaultdict[bytes | None, PendingBacklog[Queued]] = defaultdict(PendingBacklog)
        for one in doubtful:
            queues[persisted_record.encode_key(one.write.member.client_id)].add(one.offset, one)
        discarded: list[Queued] = []
        position = min(one.offset for one in doubtful)
        while True:
            is_last = time.monotonic() > deadline
            end = self._offsets.end(self._topic, partition)
            for record in self._reader.records(self._topic, partition, position, end):
                if (queue := queues.get(key := record.key())) is not None:
                    with suppress(RecordError):
                        found = persisted_record.decode(
                            offset_of(record), key, record.value(), record_headers(record)
                        )
                        if isinstance(found, Event):
                            discarded += _apply(queue, found)
            if is_last or not any(queue.pending for queue in queues.values()):
                break
            position = end
            time.sleep(_TICK)
        return discarded + [one for queue in queues.values() for one in queue.pending.values()]


def withdrawals_of(stranded: Iterable[Queued]) -> list[Withdraw]:
    """The writes that remove these deliveries from their sessions."""
    offsets = defaultdict(list)
    for one in stranded:
        if one.offset >= 0:
            offsets[one.write.member.client_id].append(one.offset)
    return [Withdraw(client_id, tuple(own)) for client_id, own in offsets.items()]


def _apply(queue: PendingBacklog[Queued], event: Event) -> list[Queued]:
    """Apply an event; returns the messages that it discards unfinished."""
    is_cleared = event.kind is EventKind.CLEARED
    discarded = [one for one in queue.pending.values() if one.offset < event.offset] if is_cleared else []
    queue.apply(event)
    return discarded
