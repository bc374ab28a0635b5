"""A dispatcher's transactions: for the decisions that must not be repeated, and for the positions behind the others.

Members are checked again between the flush and the commit. So an owner that ends a session, after writing its
tombstones, finds every message sent to it: either the message is in the log, or the dispatcher decides again.

Each commit reserves sequence numbers for later appends, and a successor numbers from their end. The persisted log
therefore takes none of its messages for a duplicate, whatever a former dispatcher still appends.
"""

import math
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from typing import NamedTuple

from coordinator.shares.dispatch import Deliver
from coordinator.shares.partition import Checkpoint, DispatchedPartition
from coordinator.shares.writing import Decided, Records
from coordinator.subscriptions.groups import Member
from coordinator.subscriptions.view import SubscriptionView
from sluicemq.contracts import shared_record
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.groups.role import GroupBatch
from sluicemq.kafka_io.transactions import Transaction

INTERVAL = 1.0
"""Seconds that a position waits for its commit."""
_BATCH_ROUND_TRIPS = 8  # for a poll, an append and two checks of the members, with a margin

_Batch = GroupBatch[DispatchedPartition]


class MembersChangedError(Exception):
    """A chosen member has left or changed."""


def changed_members(view: SubscriptionView, deliveries: Iterable[Deliver]) -> set[tuple[str, Member]]:
    """The recipients, with their groups, that have left or changed by now. Raises as `catch_up` does."""
    chosen = {(write.message.group, id(write.member)): write.member for write in deliveries}
    view.catch_up()
    # By identity: an equal member may belong to a new session.
    members = {group: set(map(id, view.groups.members(group))) for group in {group for group, _ in chosen}}
    return {(group, member) for (group, identity), member in chosen.items() if identity not in members[group]}


class _Background(NamedTuple):
    batch: _Batch
    checkpoints: Sequence[Checkpoint]
    outcome: Future[None]


class Commits:
    """One at a time. After `KafkaException` or `KafkaNotReadyError`, the outcome is unknown: reload the partitions."""

    def __init__(
        self,
        records: Records,
        view: SubscriptionView,
        round_trip: RoundTrip,
        session_timeout: float,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._records = records
        self._view = view
        self._round_trip = round_trip
        self._clock = clock
        self._longest_pause = session_timeout / 2
        self._thread = ThreadPoolExecutor(1, "Share dispatcher commit")
        self._background: _Background | None = None
        self._due_at = math.inf
        self._checked_at = clock()

    def commit(self, batch: _Batch, decided: Decided) -> list[str]:
        """Write decisions with their state. Returns what `Records.write` does.

        Raises:
            MembersChangedError: Nothing was written; decide again.
        """
        self._collect(batch)
        downlinks = self._records.downlinks(decided)
        dropped = list[str]()
        deliveries = [write for _, writes in decided for write in writes if isinstance(write, Deliver)]
        checkpoints = [partition.checkpoint() for partition, _ in decided]

        def write(transaction: Transaction) -> None:
            nonlocal dropped
            dropped = self._records.write(transaction, decided, downlinks)
            self._write_states(transaction, checkpoints)
            if deliveries:
                transaction.flush()
                if changed_members(self._view, deliveries):
                    raise MembersChangedError

        batch.commit(self._offsets(checkpoints), write)
        for checkpoint in checkpoints:
            checkpoint.committed()
        self._checked_at = self._clock()
        return dropped

    def check(self, batch: _Batch) -> None:
        """Raise what a background commit has raised, and notice a pause. Call it after each poll and before an append.

        After a pause, the partitions may have moved. Their next writes then take a transaction, which is fenced.
        """
        now = self._clock()
        has_paused = now - self._checked_at > self._round_trip.limit(self._longest_pause, _BATCH_ROUND_TRIPS)
        self._checked_at = now
        if self._background is not None and (has_paused or self._background.outcome.done()):
            self._collect(batch)
        if has_paused:
            for partition in batch.states.values():
                partition.reserved = 0

    def commit_if_due(self, batch: _Batch) -> None:
        """After a batch, begin a background commit of the positions if they have waited for `INTERVAL`."""
        if self._background is not None:
            return
        if not _uncommitted(batch):
            self._due_at = math.inf
        elif self._clock() < self._due_at:
            self._due_at = min(self._due_at, self._clock() + INTERVAL)
        else:
            self._begin(batch)

    def hand_over(self, batch: _Batch) -> None:
        """Commit all positions, so that a successor repeats nothing. The next `check` raises a failure."""
        while self._background is not None or _uncommitted(batch):
            if (self._background or self._begin(batch)).outcome.exception() is not None:
                return
            self._collect(batch)

    def close(self) -> None:
        """Wait for the background commit."""
        self._thread.shutdown()

    def _begin(self, batch: _Batch) -> _Background:
        checkpoints = [partition.checkpoint() for partition in _uncommitted(batch)]
        outcome = self._thread.submit(
            batch.commit, self._offsets(checkpoints), lambda opened: self._write_states(opened, checkpoints)
        )
        self._background = _Background(batch, checkpoints, outcome)
        self._due_at = math.inf
        return self._background

    def _collect(self, batch: _Batch) -> None:
        background = self._background
        self._background = None
        if background is None:
            return
        if (error := background.outcome.exception()) is not None:
            batch.changed |= background.batch.changed
            raise error
        for checkpoint in background.checkpoints:
            checkpoint.committed()

    def _offsets(self, checkpoints: Iterable[Checkpoint]) -> list[TopicPartition]:
        topic = self._records.topics.shares
        return [
            TopicPartition(topic, checkpoint.partition.number, checkpoint.next_offset)
            for checkpoint in checkpoints
        ]

    def _write_states(self, transaction: Transaction, checkpoints: Iterable[Checkpoint]) -> None:
        for checkpoint in checkpoints:
            number = checkpoint.partition.number
            key = shared_record.encode_state_key(number)
            transaction.produce(self._records.topics.share_states, checkpoint.value, key, [], number)


def _uncommitted(batch: _Batch) -> list[DispatchedPartition]:
    return [
        partition for partition in batch.states.values() if partition.committed_offset < partition.next_offset
    ]
