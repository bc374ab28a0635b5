"""Tells whether a router writes to queues: the persisted log, the share log and the applications' topics.

One message can keep a task writing there for minutes, while no marker is answered and no downlink grows. End offsets
alone do not tell, because coordinators write to the same topics.
"""

from collections.abc import Callable, Collection
from contextlib import closing
from typing import Any

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.routed_record import RULE_STRIDE, decode_route, is_of_rule
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka, KafkaException, Message
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader

_QUERY_SECONDS = 4.0  # as for a marker, so that an unavailable queue does not hold up the watchdog
_SAMPLE_RECORDS = 1_000
"""How many new records of a partition are searched for one of the router's."""


class QueueWatch:
    """Compares the queues with what the previous call found."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, is_cancelled: Callable[[], bool]) -> None:
        self._topics = topics
        self._offsets = Offsets(kafka, timeout=_QUERY_SECONDS, is_cancelled=is_cancelled)
        self._ranges = RangeReader(kafka, timeout=_QUERY_SECONDS, is_cancelled=is_cancelled)
        self._ends: dict[tuple[str, int], int] = {}

    def has_new_records(self, skipped: Collection[str]) -> bool:
        """Whether a router has written since the previous call; False if Kafka does not tell."""
        try:
            partitions = [
                (name, number)
                for name, count in self._offsets.topics().items()
                if self._topics.is_target(name) and name not in skipped
                if not name.startswith(self._topics.downlink_prefix)
                for number in range(count)
            ]
            before = self._ends
            self._ends = self._offsets.ends_of(partitions)
            return any(
                self._has_routed(*queue, before.get(queue, end), end) for queue, end in self._ends.items()
            )
        except KafkaException:
            return False

    def _has_routed(self, topic: str, partition: int, start: int, end: int) -> bool:
        # The last record first: it usually tells, and a batch of large records would take much memory.
        for low, high in ((end - 1, end), (end - _SAMPLE_RECORDS, end - 1)):
            with closing(self._ranges.records(topic, partition, max(start, low), high)) as records:
                if any(map(_is_routed, records)):
                    return True
        return False


def _is_routed(record: Message) -> bool:
    headers: Any = record.headers()
    try:
        source = decode_route(headers).partition
    except RecordError:
        return False
    return source < RULE_STRIDE or is_of_rule(source)  # the coordinators' copies have virtual partitions
