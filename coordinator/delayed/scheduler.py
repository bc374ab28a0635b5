"""The delayed-message scheduler, for the partitions of `tbmq.msg.delayed` that are assigned to this gateway.

A due message and its tombstone are written in one transaction under the partition's own transactional id, so the
message is published exactly once.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass

from contracts import delayed_record, publish_record
from contracts import headers as h
from contracts.errors import RecordError
from contracts.kafka_topics import DEFAULT_PREFIX, KafkaTopics
from contracts.ordering import TopicPartitioner
from contracts.record_sizes import record_bytes
from contracts.wall_clock import epoch_ms
from coordinator.delayed.partition import DelayedPartition
from coordinator.publishing.publications import Publication, publish
from coordinator.subscriptions.pending_routes import RoutesTooLargeError
from coordinator.subscriptions.route_headers import RouteHeaders
from kafkaio import Kafka, Message
from kafkaio.groups.role import GroupBatch, GroupSpec, Role, Takeover
from kafkaio.groups.worker import GroupWorker
from kafkaio.ranges import RangeReader
from kafkaio.records import record_headers
from telemetry.counters import Counters

PORTION = 500  # messages published in one transaction …
PORTION_BYTES = 8 << 20  # … and their bytes, which are in memory meanwhile
_IDLE = 0.5  # seconds that a poll may wait; only stopping depends on it


@dataclass(frozen=True)
class SchedulerSetting:
    """Where a timekeeper finds what it works with."""

    kafka: Kafka
    topics: KafkaTopics
    name: str
    """Under which it is a member of the group."""
    session_timeout_ms: int
    counters: Counters
    partitioner: TopicPartitioner
    """Of `tbmq.msg.all`."""

    @property
    def node(self) -> str:
        """The gateway: what is before its boot."""
        return self.name.partition(":")[0]


def schedulers_group(prefix: str) -> str:
    """The name of the timekeepers' consumer group, one for each cluster that a Kafka serves."""
    return "sluicemq-delayed" if prefix == DEFAULT_PREFIX else f"sluicemq-delayed-{prefix}"


class Scheduler(Role[DelayedPartition]):
    """One for each gateway."""

    def __init__(
        self, setting: SchedulerSetting, headers: Callable[[Callable[[], bool]], RouteHeaders]
    ) -> None:
        """Args: `headers` makes the source of in-band routes, given a function that says whether to stop."""
        self._setting, self._topics = setting, setting.topics
        spec = GroupSpec(
            name="Delayed-message scheduler",
            kafka=setting.kafka,
            group=schedulers_group(self._topics.prefix),
            topic=self._topics.delayed,
            client_id=setting.name,
            session_timeout_ms=setting.session_timeout_ms,
            transactional_id=lambda number: f"{self._topics.delayed}-{number}",
            commits_offsets=False,
        )
        self.worker = GroupWorker(spec, self)
        self._headers = headers(self.worker.stopping.is_set)
        self._reader = RangeReader(setting.kafka, is_cancelled=self.worker.stopping.is_set)

    def start(self) -> None:
        """Join the group."""
        self.worker.start()

    def stop(self) -> None:
        """Leave the group. Blocks."""
        self.worker.stop()
        self._headers.close()
        self._reader.close()

    def load(self, takeover: Takeover) -> DelayedPartition:
        """See `Role`."""
        return DelayedPartition(takeover, self._topics.delayed)

    def idle_seconds(self, states: Collection[DelayedPartition]) -> float:
        """See `Role`."""
        due = [at for one in states if (at := one.agenda.next_due_ms) is not None]
        return min(max(min(due) - epoch_ms(), 0) / 1_000, _IDLE) if due else _IDLE

    def process(self, batch: GroupBatch[DelayedPartition]) -> None:
        """See `Role`."""
        for number, partition in batch.states.items():
            for record in batch.records.get(number, ()):
                partition.take(record)
            now_ms = epoch_ms()
            if due := partition.agenda.take_due(now_ms, PORTION, PORTION_BYTES):
                batch.changed.add(number)
                self._publish(batch, partition, due)
            partition.agenda.retry_postponed(now_ms)

    def _publish(
        self, batch: GroupBatch[DelayedPartition], partition: DelayedPartition, due: list[tuple[bytes, int]]
    ) -> None:
        records = self._reader.at(self._topics.delayed, partition.number, [offset for _, offset in due])
        messages = [records[offset] for _, offset in due if offset in records]
        wanted = [
            (*_topic_and_qos(one), record_bytes(one.key() or b"", one.value(), record_headers(one)))
            for one in messages
        ]
        headers = self._headers.of(wanted)
        now_ms = epoch_ms()
        gone = [key for key, offset in due if offset not in records]
        published: list[bytes] = []
        publications: list[Publication] = []
        for message, (topic, _, _), routes in zip(messages, wanted, headers, strict=True):
            key, value = message.key() or b"", message.value() or b""
            publisher = h.first(record_headers(message), h.CLIENT_ID) or b""
            if isinstance(routes, RoutesTooLargeError) or partition.agenda.is_blocked(publisher):
                due_ms = delayed_record.decode_due(record_headers(message))
                partition.agenda.postpone(key, due_ms, publisher, now_ms)
                continue
            found = delayed_record.published_headers(record_headers(message), now_ms, self._setting.node)
            publications.append(Publication(topic.encode(), value, found, routes))
            published.append(key)
        with batch.transaction(partition.number) as transaction:
            for key in published:
                transaction.produce(self._topics.delayed, None, key, partition=partition.number)
            publish(
                transaction,
                self._topics,
                self._setting.partitioner,
                publications,
                self._headers.subscriptions_read,
            )
        for key in (*published, *gone):
            partition.agenda.remove(key)
        self._setting.counters.delayed_published += len(published)


def _topic_and_qos(message: Message) -> tuple[str, int]:
    topic, _ = delayed_record.decode_key(message.key())
    try:
        record = publish_record.decode(topic, b"", record_headers(message))
    except RecordError:  # whoever wrote it; the router does with it what it does with such records
        return topic.decode(errors="replace"), 2
    return record.topic, record.qos
