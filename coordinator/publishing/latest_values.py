"""Finds each topic's latest value or deletion, wherever it is on its way to the view. Methods block."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from coordinator.context import CoordinatorContext
from coordinator.retained.service import RetainedService
from sluicemq.contracts import publish_record, retained_record
from sluicemq.contracts.publish_record import ACCEPTED_AT, PublishRecord
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import first
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers


class Value(NamedTuple):
    """A topic's value or deletion. Of an earlier deletion only the time is known, and its message lacks RETAIN."""

    message: PublishRecord
    accepted: Acceptance
    has_passed_hooks: bool = False
    may_be_repeated: bool = True
    offset: int = -1
    """In `tbmq.msg.all`, if that is known."""


class LatestValues:
    """For one thread. Create it in the event loop."""

    def __init__(
        self, context: CoordinatorContext, retained: RetainedService, is_stopping: Callable[[], bool]
    ) -> None:
        self._topics = context.topics
        self._partitions = context.partitions[context.topics.retained]
        self._retained = retained
        self._barrier = retained.barrier(is_stopping)
        self._offsets = Offsets(context.kafka, committed=False, is_cancelled=is_stopping)
        self._reader = RangeReader(context.kafka, is_cancelled=is_stopping)

    def of(self, topics: Collection[str], since_ms: int) -> dict[str, Value]:
        """It may miss the values from before `since_ms`."""
        if self._retained.quota.allowance.is_loading:
            recent = self._written_since(since_ms, {topic.encode() for topic in topics})
            return {topic: stored_value(recent, topic) for topic in topics}
        self._barrier.catch_up()  # with the intents of the open transactions, …
        self._barrier.catch_up()  # … and with their values, which can follow the offsets that it has asked for
        in_hooks = list(self._in_hooks(topics))  # first, because a value is stored before it leaves them
        latest = {topic: stored_value(self._retained.view, topic) for topic in topics}
        for value in in_hooks:
            topic = value.message.topic
            latest[topic] = max(latest[topic], value, key=lambda found: (found.accepted.at_ms, found.offset))
        return latest

    def _written_since(self, since_ms: int, keys: Collection[bytes]) -> RetainedView:
        """Only the last seconds of the log, because spools and delayed messages are read after the load."""
        view = RetainedView()
        log = self._topics.retained
        starts = self._offsets.at_time(log, since_ms, self._partitions)
        for partition, end in self._offsets.ends(log, self._partitions).items():
            for record in self._reader.records(log, partition, starts[partition], end):
                if record.key() in keys:
                    with suppress(RecordError):
                        view.take(
                            retained_record.decode(record.key(), record.value(), record_headers(record)),
                            since_ms,
                        )
        return view

    def _in_hooks(self, topics: Collection[str]) -> Iterator[Value]:
        offsets = defaultdict[int, list[int]](list)
        for topic in topics:
            for partition, offset in self._retained.awaited.positions(topic):
                offsets[partition].append(offset)
        for partition, wanted in offsets.items():
            for offset, record in self._reader.at(self._topics.publishes, partition, wanted).items():
                with suppress(RecordError):
                    headers = record_headers(record)
                    message = publish_record.decode(record.key(), record.value(), headers)
                    if message.topic in topics:  # unless Kafka has lost records
                        accepted = Acceptance.decode(first(headers, ACCEPTED_AT))
                        yield Value(replace(message, routes=()), accepted, offset=offset)


def stored_value(view: RetainedView, topic: str) -> Value:
    """A topic that has never had one counts as deleted in 1970."""
    if (stored := view.winner(topic)) is None:
        deleted = Acceptance(view.earlier_deletions.latest_ms(topic), was_due=True)  # its node is unknown
        return Value(PublishRecord(topic, b""), deleted, may_be_repeated=False)
    held = view.get(topic)
    is_withheld = held is not None and view.withholds(held)
    may_have_expired = stored.is_deletion and stored.record.properties.message_expiry is not None
    may_be_repeated = not (is_withheld or may_have_expired)
    return Value(stored.record, stored.accepted, stored.stamp is not None, may_be_repeated, stored.offset)
