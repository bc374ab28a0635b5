"""The session owner: decides the sessions of the request partitions that are assigned to this gateway.

A batch applies events, losses and timers partition by partition, and commits all effects in one transaction. Membership
of the owners' group is also a gateway's sign of life (membership.py), so it joins before it accepts a client.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Collection

from contracts.kafka_topics import KafkaTopics
from contracts.session_census import Census
from contracts.wall_clock import epoch_ms
from coordinator.sessions.liveness import Liveness
from coordinator.sessions.membership import group_of, member_name
from coordinator.sessions.ownership import Ownership, Process
from coordinator.sessions.partition import OwnedPartition
from coordinator.sessions.quotas import Quotas
from coordinator.sessions.session_count import SessionCountReader
from coordinator.sessions.transactions import Decided, Transactions
from kafkaio import Kafka, KafkaException
from kafkaio.errors import KafkaNotReadyError
from kafkaio.groups.members import GroupDescriber
from kafkaio.groups.role import GroupBatch, GroupSpec, Role, Takeover
from kafkaio.groups.worker import GroupWorker
from kafkaio.offsets import Offsets
from kafkaio.topics import partition_counts
from stores.errors import StoreUnavailableError

log = logging.getLogger(__name__)

_BUSY = 2  # events in a batch that suggest more to come. A transaction costs the same for one as for 100, …
_PAUSE = 2.0  # … so the next ones accumulate for this multiple of the last batch's duration …
_GATHER = 0.05  # … up to this many seconds
_IDLE = 0.5  # seconds that a poll may wait; only timers and stopping depend on it
_SOON = 0.1  # the same while a timer or a loss is near


class Owner(Role[OwnedPartition]):
    """Communicates with its own gateway as with all others: through Kafka."""

    def __init__(
        self,
        kafka: Kafka,
        topics: KafkaTopics,
        me: Process,
        session_timeout_ms: int,
        removal_delay_ms: int,
        transactions: Transactions,
        quotas: Quotas | None,
    ) -> None:
        """Prepare to join the group.

        Args:
            kafka: The cluster.
            topics: The names of the Kafka topics.
            me: This gateway's node id and boot.
            session_timeout_ms: Kafka drops a member that sends no heartbeat for this long.
            removal_delay_ms: How long an APPLICATION's Kafka topic outlives its session.
            transactions: Writes the effects; `stop` closes it.
            quotas: The cluster's session limits, if any.

        Raises:
            KafkaNotReadyError: Kafka is unreachable, or the session topics differ in their partitions.
        """
        alike = (topics.sessions, topics.session_requests, topics.removed_applications)
        counts = partition_counts(kafka, alike)
        if len(set(counts.values())) > 1:
            found = ", ".join(f"{topic} has {count}" for topic, count in counts.items())
            raise KafkaNotReadyError(f"{found} partitions: give all the same number")
        group, requests = group_of(topics.prefix), topics.session_requests
        self._kafka, self._topics = kafka, topics
        self._removal_delay_ms = removal_delay_ms
        self._transactions = transactions
        self._quotas = quotas
        self._census = (
            None if quotas is None else SessionCountReader(kafka, group, requests, counts[requests])
        )
        self.liveness = Liveness(GroupDescriber(kafka, group), me)
        spec = GroupSpec(
            name="Session owner",
            kafka=kafka,
            group=group,
            topic=requests,
            client_id=member_name(me),
            session_timeout_ms=session_timeout_ms,
            transactional_id=lambda number: f"{topics.sessions}-{number}",
            transaction_timeout_ms=30_000,  # a lost gateway's wills can make a large transaction
            retriable=(StoreUnavailableError,),
        )
        self.worker = GroupWorker(spec, self)

    def start(self) -> None:
        """Join the group."""
        self.worker.start()
        self.liveness.start()

    def stop(self) -> None:
        """Leave the group. Call it once this gateway's last event is durable."""
        self.worker.stop()
        self.liveness.stop()
        self._transactions.close()
        if self._census is not None:
            self._census.close()

    def load(self, takeover: Takeover) -> OwnedPartition:
        """See `Role`."""
        return OwnedPartition(takeover, self._topics, Ownership(self._removal_delay_ms, self._quotas))

    def rebalanced(self, *, is_lost: bool) -> None:
        """See `Role`."""
        if is_lost:
            self.liveness.disturbed()
        self.liveness.look_soon()

    def idle_seconds(self, states: Collection[OwnedPartition]) -> float:
        """See `Role`."""
        soon_ms = epoch_ms() + 1_000
        is_near = any(owned.is_due(soon_ms) or owned.ownership.is_waiting for owned in states)
        return _SOON if is_near or self.liveness.is_anybody_absent else _IDLE

    def process(self, batch: GroupBatch[OwnedPartition]) -> None:
        """See `Role`."""
        partitions = batch.states.values()
        for process in self.liveness.take_lost():
            self._lose(process, partitions)
        if batch.records:
            self._count(partitions)
        now_ms, decided_at = epoch_ms(), time.monotonic()
        decided: Decided = []
        for number, owned in batch.states.items():
            if number in batch.records or owned.is_due(now_ms):
                batch.changed.add(number)
                if effects := owned.decide(batch.records.get(number, ()), now_ms):
                    decided.append((owned, effects))  # events without effects may be read again
        if decided:
            self._transactions.commit(batch, decided, decided_at)
        self._watch(partitions)
        if sum(map(len, batch.records.values())) >= _BUSY:
            time.sleep(min(_PAUSE * (time.monotonic() - decided_at), _GATHER))

    def _watch(self, partitions: Collection[OwnedPartition]) -> None:
        liveness, before = self.liveness, self.liveness.holders
        liveness.holders = frozenset(one for owned in partitions for one in owned.ownership.processes)
        if liveness.holders - before or any(owned.ownership.is_waiting for owned in partitions):
            liveness.look_soon()

    def _lose(self, process: Process, partitions: Collection[OwnedPartition]) -> None:
        """Record a loss. It takes effect after all the events that the lost gateway has written."""
        affected = {
            owned.number: owned
            for owned in partitions
            if process in owned.ownership.processes and process not in owned.losses
        }
        if not affected:
            return
        try:
            with Offsets(self._kafka, committed=False, timeout=3.0) as offsets:
                ends = offsets.ends(self._topics.session_requests, affected)
        except KafkaException as error:
            log.warning("Cannot release the sessions of gateway %s yet: %s", process[0], error)
            return
        for number, owned in affected.items():
            owned.losses[process] = ends[number]
        log.warning("Gateway %s (%s) is lost; releasing its sessions", *process)

    def _count(self, partitions: Collection[OwnedPartition]) -> None:
        """Update the session counts that the quotas use."""
        if self._quotas is None or self._census is None:
            return
        self._quotas.here = lambda: sum((owned.ownership.census for owned in partitions), Census())
        try:
            self._quotas.elsewhere = self._census.read({owned.number for owned in partitions})
        except KafkaException as error:
            log.warning("Cannot count the cluster's sessions; using the last count: %s", error)
