"""What a `GroupWorker` needs from the component that it runs, and what it provides."""

import logging
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from confluent_kafka import Message, TopicPartition

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.gaps import deleted_unread
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.transactions import Transaction

log = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class GroupSpec:
    """One membership of a consumer group."""

    name: str
    """For threads, logs and health checks."""
    kafka: Kafka
    group: str
    topic: str
    client_id: str
    session_timeout_ms: int
    transactional_id: Callable[[int], str] | None
    """By partition; a load fences its partition's. None for a role that writes no transactions."""
    state_topics: tuple[str, ...] = ()
    """The compacted topics whose same-numbered partitions a load reads."""
    positions: str | None = None
    """`KafkaTopics.positions`, for a role that has no other position than the group's offsets."""
    count_deleted: Callable[[int], None] | None = None
    """For a topic of messages: receives the size of each gap that retention has left."""
    fetches: bool = True
    """If False, partitions are assigned and loaded but stay paused; the role reads them itself."""
    with_ends: bool = False
    """Whether batches report the ends of partitions."""
    retriable: tuple[type[Exception], ...] = ()
    """The role's expected failures besides Kafka's; they are logged without a traceback."""
    is_cut_off: Callable[[], bool] = lambda: False
    """Whether the node has long had no answer from Kafka. The member then leaves for a while (rejoining.py)."""


class PartitionState(Protocol):
    """What a role keeps in memory for one partition."""

    @property
    def next_offset(self) -> int:
        """The first record that has not been processed."""


@dataclass(frozen=True)
class Takeover:
    """A partition to load. If the role is transactional, its previous owner can no longer commit."""

    partition: int
    committed: TopicPartition
    """The group's offset, negative if there is none, and its metadata."""
    ends: Mapping[str, int]
    """For a transactional role, the high watermarks in the group's topic and in its state topics."""
    offsets: Offsets
    """Its end offsets include open transactions."""
    reader: RangeReader
    count_deleted: Callable[[int], None] | None = None

    def latest(self, topic: str) -> list[Message]:
        """The last record of each key in the same-numbered partition of a state topic."""
        return self.reader.latest(topic, self.partition, 0, self.ends[topic])

    def resume_offset(self, saved: int, *, may_replay: bool) -> int:
        """Where to continue in the group's topic, given the offset that was saved.

        If the partition ends before that, it was truncated or recreated. A role that drops duplicates (`may_replay`)
        then reads it from the start; any other continues at its end.
        """
        topic = self.committed.topic
        number = self.partition
        end = self.ends[topic]
        if 0 <= saved < end and self.count_deleted is not None:
            self.count_deleted(deleted := deleted_unread(self.offsets, topic, number, saved))
            return saved + deleted
        if 0 <= saved <= end:
            return saved  # a consumer skips what retention has removed since
        start = self.offsets.starts(topic, [number])[number]
        if saved < 0:
            return start
        resume = start if may_replay else end
        log.error(
            "%s partition %d went back from offset %d to %d; resuming at %d",
            topic,
            number,
            saved,
            end,
            resume,
        )
        return resume


Write = Callable[[Transaction], None]
Commit = Callable[[Sequence[TopicPartition], Write, set[int]], None]
"""Takes the offsets, what to write, and the set of partitions to reload after a failure."""


class GroupBatch[State: PartitionState]:
    """The loaded partitions and their new records, both by partition number."""

    def __init__(
        self,
        states: Mapping[int, State],
        records: Mapping[int, Sequence[Message]],
        commit: Commit,
        ends: Mapping[int, int] | None = None,
    ) -> None:
        self.states = states
        self.records = records
        self.ends = ends or {}
        """The end offsets that this poll reached, past transaction markers and aborted records."""
        self.changed = set(records)
        """The partitions to reload if the batch fails. A role adds any other whose state it changes."""
        self.progressed_at = time.monotonic()
        self._commit = commit

    def commit(self, offsets: Sequence[TopicPartition], write: Write) -> None:
        """Run `write` in a transaction for the partitions in `offsets`, which fence a member that has lost one.

        If a rebalance aborts the transaction but takes no partition, `write` is called again with a new one.

        Any thread may call it, also after `process` has returned, but a member has one transaction at a time. After a
        failure there, the role adds `changed` to that of a later batch, and fails it.
        """
        self.changed.update(offset.partition for offset in offsets)
        self._commit(offsets, write, self.changed)
        self.progressed_at = time.monotonic()


class GroupRole[State: PartitionState](ABC):
    """The work of a group member. After a failure, state is reloaded from Kafka and never repaired."""

    @abstractmethod
    def load(self, takeover: Takeover) -> State:
        """Read a partition's state. Runs concurrently with other loads and with `process`."""

    @abstractmethod
    def process(self, batch: GroupBatch[State]) -> None:
        """Handle records and timers. Called after every poll, one call at a time; it may block."""

    @abstractmethod
    def idle_seconds(self, states: Collection[State]) -> float:
        """How long the next poll may wait for a record. Must not block."""

    def hand_over(self, batch: GroupBatch[State]) -> None:  # noqa: B027 - optional
        """Commit what is outstanding, before the member stops or gives up partitions.

        It is called like `process`, with no records. It must not raise, but may fail the next batch.
        """

    def rebalanced(self, *, is_lost: bool) -> None:  # noqa: B027 - optional
        """The group changed; `is_lost` if this member's session expired. Must not block."""
