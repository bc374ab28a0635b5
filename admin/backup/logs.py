"""Bounded reads of a cluster's Kafka topics, and the records that are copied as they are."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

from admin.backup.entries import Message
from admin.kafka_errors import admin_errors
from admin.kafka_topics import SECONDS_TO_ANSWER
from sluicemq.contracts import persisted_record, probe_record, retained_record
from sluicemq.contracts.consumer_groups import intake_group
from sluicemq.contracts.hooked_record import TRANSFORMATIONS_TOPIC
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io import Message as Record
from sluicemq.kafka_io.admin.inspection import Inspector
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.groups.positions import Positions
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers

_SECONDS = 90.0  # without progress; the open transaction of a killed node blocks a read until Kafka aborts it


class Logs:
    """Methods block, and raise `KafkaException` or `KafkaIOError`."""

    def __init__(self, kafka: KafkaConnection, topics: KafkaTopics, inspector: Inspector) -> None:
        self.kafka = kafka
        self.topics = topics
        self.inspector = inspector
        self.offsets = Offsets(kafka, committed=False)
        self.ranges = RangeReader(kafka, timeout=_SECONDS)
        self.list_topics()

    def list_topics(self) -> None:
        """Bring `existing` up to date."""
        self.existing = set(self.inspector.names(f"{self.topics.prefix}."))

    def ends(self, topic: str) -> dict[int, int]:
        """By partition; empty for a missing topic."""
        return self.offsets.ends(topic) if topic in self.existing else {}

    def committed(self, group: str, topic: str) -> dict[int, tuple[int, str]]:
        """A consumer group's offsets and their metadata, by partition, also if Kafka has expired them."""
        offsets = (
            found for described in self.inspector.groups([group]) for found in described.offsets.items()
        )
        found = {partition: offset for (name, partition), offset in offsets if name == topic}
        if found or not {topic, self.topics.positions} <= self.existing:
            return found
        copies = Positions(self.kafka, self.topics.positions, group, topic).read(self.offsets, self.ranges)
        return {
            partition: (position.offset, position.metadata or "") for partition, position in copies.items()
        }

    def retention(self, topic: str) -> dict[str, str]:
        """A topic's own `retention.*` settings."""
        states = self.inspector.describe(self.existing & {topic}).values()
        return {
            name: value
            for state in states
            for name, value in state.config.items()
            if name.startswith("retention.")
        }

    def compacted(self, topic: str, partition: int) -> Iterator[Record]:
        """A partition's records, then those appended meanwhile, for which compaction may have removed earlier ones."""
        end = self.offsets.end(topic, partition)
        yield from self.ranges.records(topic, partition, 0, end)
        yield from self.ranges.records(topic, partition, end, self.offsets.end(topic, partition))

    def queue_records(
        self, topic: str, partition: int, start: int, end: int, key: bytes | None = None
    ) -> Iterator[persisted_record.Message | persisted_record.Event]:
        """A range without the router's markers and invalid records, which nodes skip too. `key` replaces their own."""
        for record in self.ranges.records(topic, partition, start, end):
            if not probe_record.is_answer(headers := record_headers(record)):
                with suppress(RecordError):
                    yield from persisted_record.decode_all(
                        offset_of(record), key or record.key(), record.value(), headers
                    )

    def messages(
        self, topic: str, partition: int, start: int, end: int
    ) -> Iterator[persisted_record.Message]:
        """The same for a topic that has no events, and whose keys are not client ids."""
        records = self.queue_records(topic, partition, start, end, b"-")
        return (record for record in records if isinstance(record, persisted_record.Message))

    def inbox(self) -> Iterator[Message]:
        """The messages that no coordinator has taken."""
        topic = self.topics.inbox
        taken = self.committed(intake_group(self.topics.prefix), topic)
        for partition, end in self.ends(topic).items():
            for record in self.ranges.records(topic, partition, taken.get(partition, (0, ""))[0], end):
                yield Message(record.key(), record.value(), record_headers(record))

    def delayed(self) -> Iterator[Message]:
        """The messages that are not published yet."""
        for record in self._current(self.topics.delayed, lambda _: (0, 0)):
            if record.value() is not None:
                yield Message(record.key(), record.value(), record_headers(record))

    def retained(self) -> Iterator[Message]:
        """The retained messages, without the broker's statistics."""
        for record in self._current(self.topics.retained, _source):
            key = record.key() or b""
            if record.value() and (not key.startswith(b"$SYS/") or key == TRANSFORMATIONS_TOPIC.encode()):
                headers = record_headers(record)
                stored = retained_record.decode(key, record.value(), headers, record.timestamp()[1])
                yield Message(key, record.value(), [*headers[:-2], stored.accepted.header])

    def _current(self, topic: str, source: Callable[[Record], tuple[int, int]]) -> Iterator[Record]:
        """Each key's last record, unless an earlier one has a later `source`. Only the keys are kept in memory."""
        for partition, end in self.ends(topic).items():
            current: dict[bytes | None, tuple[int, int, int]] = {}
            for record in self.ranges.records(topic, partition, 0, end):
                with suppress(RecordError):  # as the coordinators do
                    found = source(record)
                    known = current.get(record.key())
                    if known is None or known[0] != found[0] or known[1] <= found[1]:
                        current[record.key()] = *found, offset_of(record)
            wanted = {offset for *_, offset in current.values()}
            records = self.ranges.records(topic, partition, min(wanted, default=end), end)
            yield from (record for record in records if offset_of(record) in wanted)


@contextmanager
def opened_logs(kafka: KafkaConnection, topics: KafkaTopics) -> Iterator[Logs]:
    """Connect for the time of a block, in which Kafka's errors become an `AdminError`."""
    with admin_errors(), closing(Inspector(kafka, SECONDS_TO_ANSWER)) as inspector:
        yield Logs(kafka, topics, inspector)


def _source(record: Record) -> tuple[int, int]:
    retained = retained_record.decode(record.key(), record.value(), record_headers(record))
    return retained.partition, retained.offset
