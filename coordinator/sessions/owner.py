"""The session owner: decides the sessions of the request partitions that are assigned to this coordinator.

A batch applies events, losses and timers partition by partition, and commits all effects in one transaction. Membership
of the owners' group is also a gateway's sign of life (membership.py), so it joins before it accepts a client.
"""

import logging
import math
import time
from collections.abc import Collection
from dataclasses import replace
from typing import override

from coordinator.context import CoordinatorContext
from coordinator.sessions.counts import SessionCounts
from coordinator.sessions.fences import Fences
from coordinator.sessions.liveness import Liveness
from coordinator.sessions.losses import NodeFences
from coordinator.sessions.ownership import Ownership
from coordinator.sessions.partition import OwnedPartition
from coordinator.sessions.quotas import Quotas
from coordinator.sessions.removal_gate import RemovalGate
from coordinator.sessions.returns.scheduler import ReturnScheduler
from coordinator.sessions.tenant_census import TenantCensus
from coordinator.sessions.transactions import Decided, Transactions
from coordinator.subscriptions.tombstones import RecentTombstones
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.quotas import WILL_BYTES, QuotaUsage
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.batching import UNHURRIED, Pacer
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, Takeover
from sluicemq.kafka_io.groups.worker import GroupWorker

log = logging.getLogger(__name__)

_BUSY = 2  # events in a batch that suggest more to come. A transaction costs the same for one as for 100, …
_PAUSE = 2.0  # … so the next ones accumulate for this multiple of the last batch's duration …
_GATHER = 0.05  # … up to this many seconds …
_MANY, _GATHER_MANY = 10, 0.15  # … or this many, after a batch of this size
_IDLE = 0.5  # seconds that a poll may wait; only timers and stopping depend on it
_SOON = 0.1  # the same while a timer or a loss is near
_READING = 0.02  # and while a share member's queue is being read


class Owner(GroupRole[OwnedPartition]):
    """Communicates with the edge in its own process as with all others: through Kafka."""

    def __init__(
        self,
        context: CoordinatorContext,
        liveness: Liveness,
        transactions: Transactions,
        fences: Fences,
        tombstones: RecentTombstones,
        returns: ReturnScheduler,
    ) -> None:
        """Prepare to join the group. `stop` closes `transactions`, `fences` and `returns`.

        Raises:
            KafkaNotReadyError: The session topics differ in their partition counts.
        """
        kafka = context.kafka
        topics = context.topics
        config = context.config
        alike = (topics.sessions, topics.session_requests, topics.removed_applications)
        counts = {topic: context.partitions[topic] for topic in alike}
        if len(set(counts.values())) > 1:
            found = ", ".join(f"{topic} has {count}" for topic, count in counts.items())
            raise KafkaNotReadyError(f"{found} partitions: give all the same number")
        group = sessions_group(topics.prefix)
        requests = topics.session_requests
        self._topics = topics
        self._tombstones = tombstones
        self._returns = returns
        self._node_fences = NodeFences(kafka, topics)
        self._removal_delay_ms = round(config.app_removal_delay * 1_000)
        self._removal_gate = RemovalGate(kafka, topics)
        self._has_presence = config.presence
        self._batch_delay = config.batch_delay
        self._pacer = Pacer()
        self._bookkeeping = Pacer()
        self._liveness = liveness
        self._transactions = transactions
        self._fences = fences
        self._partitions = counts[requests]
        self._wills = QuotaUsage(WILL_BYTES, 0, config.wills_max_bytes)
        will_bytes = math.ceil(config.wills_max_bytes / self._partitions)
        self._tenants = TenantCensus(context.tenants, context.write_state)
        self._quotas = Quotas(
            config.sessions_limit, config.applications_limit, will_bytes, self._tenants.is_full
        )
        limits = Census(config.sessions_limit, config.applications_limit)
        self.counts = SessionCounts(kafka, group, requests, counts[requests], limits)
        self.sessions = 0
        """In this owner's partitions, as of its last batch. Any thread may read it."""
        spec = GroupSpec(
            name="Session owner",
            kafka=kafka,
            group=group,
            topic=requests,
            client_id=context.member,
            session_timeout_ms=context.session_timeout_ms,
            transactional_id=lambda number: f"{topics.sessions}-{number}",
            state_topics=(topics.sessions, topics.removed_applications),
            positions=topics.positions,
            with_ends=True,
        )
        self.worker = GroupWorker(spec, self)

    def quota_usage(self) -> list[QuotaUsage]:
        """As of its last batch; for wills, as if all partitions were like its fullest. Any thread may call it."""
        return [*self.counts.usage(), self._wills]

    def stop(self) -> None:
        """Leave the group. Blocks."""
        self.worker.stop()
        self._transactions.close()
        self._returns.close()
        self._fences.close()
        self._node_fences.close()
        self._removal_gate.close()
        self.counts.close()

    @override
    def load(self, takeover: Takeover) -> OwnedPartition:
        ownership = Ownership(
            self._removal_delay_ms,
            self._quotas,
            has_presence=self._has_presence,
            has_applications=self._returns.groups.has_applications,
        )
        ownership.removals.is_gated = True
        return OwnedPartition(takeover, self._topics, ownership)

    @override
    def rebalanced(self, *, is_lost: bool) -> None:
        if is_lost:
            self._liveness.disturbed()
        self._liveness.look_soon()

    @override
    def idle_seconds(self, states: Collection[OwnedPartition]) -> float:
        if self._returns.is_busy:
            return _READING
        soon_ms = epoch_ms() + 1_000
        is_near = any(
            owned.is_due(soon_ms) or owned.ownership.is_waiting or owned.deferred for owned in states
        )
        return _SOON if is_near or self._liveness.is_anybody_absent else _IDLE

    @override
    def process(self, batch: GroupBatch[OwnedPartition]) -> None:
        partitions = batch.states.values()
        self._removal_gate.advance([owned.ownership.removals for owned in partitions])
        self._begin_losses(partitions)
        self._repair(batch)
        self.counts.update(
            {owned.number: owned.ownership.census for owned in partitions}, has_events=bool(batch.records)
        )
        decided_at = time.monotonic()
        self._tenants.owned = {number: owned.records for number, owned in batch.states.items()}
        awaited = self._decide(batch)
        self._tenants.report()
        decided = self._with_bookkeeping(awaited, partitions)
        gathered = self._commit(batch, decided) if decided else 0.0
        self._watch(partitions)
        self._returns.start([owned.ownership.returns for owned in partitions])
        self.sessions = sum(owned.ownership.census.sessions for owned in partitions)
        fullest = max((owned.ownership.will_bytes for owned in partitions), default=0)
        self._wills = replace(self._wills, used=fullest * self._partitions)
        # Events have also accumulated while presence waited for its barrier.
        pause = self._pause_after(batch, time.monotonic() - decided_at - gathered, is_awaited=bool(awaited))
        if pause > gathered:
            time.sleep(pause - gathered)

    def _decide(self, batch: GroupBatch[OwnedPartition]) -> Decided:
        """Apply the batch. Returns the effects that cannot be deferred; events without effects may be read again."""
        partitions = batch.states.values()
        now_ms = epoch_ms()
        decided: Decided = []
        reads = self._returns.results()
        batch.changed.update(owned.number for owned in partitions if owned.ownership.returns in reads)
        for number, owned in batch.states.items():
            if number in batch.ends:
                owned.reached(batch.ends[number])
            returns = owned.ownership.returns
            if number in batch.records or returns in reads or owned.is_due(now_ms):
                batch.changed.add(number)
                others = self._sessions_besides(owned, partitions)
                effects = [effect for read in reads.get(returns, ()) for effect in returns.take(*read)]
                effects += owned.decide(batch.records.get(number, ()), now_ms, others)
                if not owned.defer(effects):
                    decided.append((owned, effects))
        return decided

    def _with_bookkeeping(self, awaited: Decided, partitions: Collection[OwnedPartition]) -> Decided:
        """Add the partitions that have only deferred effects, if those are due."""
        included = {owned for owned, _ in awaited}
        now = time.monotonic()
        others: Decided = [(owned, []) for owned in partitions if owned.deferred and owned not in included]
        if now >= self._bookkeeping.due_at:
            self._bookkeeping.begin(now, 0.0)
            return awaited + others
        if others:
            self._bookkeeping.due_by(now + UNHURRIED)
        return awaited

    def _commit(self, batch: GroupBatch[OwnedPartition], decided: Decided) -> float:
        batch.changed.update(owned.number for owned, _ in decided)  # a failure loses their deferred effects
        whole = [(owned, owned.to_commit(effects)) for owned, effects in decided]
        return self._transactions.commit(batch, whole)

    def _pause_after(self, batch: GroupBatch[OwnedPartition], seconds: float, *, is_awaited: bool) -> float:
        """How long the next events accumulate after a batch that took so many seconds."""
        senders = [record.key() for records in batch.records.values() for record in records]
        if not senders:
            return 0.0
        for sender in senders:
            self._pacer.add(sender)
        self._pacer.begin(time.monotonic(), 0.0)
        if not self._pacer.is_crowded or len(senders) < _BUSY:
            return 0.0
        if not is_awaited:
            return self._batch_delay
        return min(_PAUSE * seconds, _GATHER_MANY if len(senders) >= _MANY else _GATHER)

    def _repair(self, batch: GroupBatch[OwnedPartition]) -> None:
        """Undo late tombstones before any grant: a client that returns to its node does not rewrite its routes."""
        repairs = [
            (owned, effects)
            for owned in batch.states.values()
            if (effects := owned.repairs(self._tombstones))
        ]
        if repairs:
            # Nothing fences the repairs, so an empty commit first proves that this owner's state is current.
            self._commit(batch, [(owned, []) for owned, _ in repairs])
            self._commit(batch, repairs)

    def _watch(self, partitions: Collection[OwnedPartition]) -> None:
        self._liveness.watch(
            frozenset(process for owned in partitions for process in owned.ownership.processes)
        )
        self._node_fences.update(loss for owned in partitions for loss in owned.losses.values())
        contested = dict(item for owned in partitions for item in owned.ownership.contested.items())
        self._fences.update(contested, time.monotonic())
        if contested:
            self._liveness.look_soon()

    def _begin_losses(self, partitions: Collection[OwnedPartition]) -> None:
        for process in self._liveness.take_lost():
            if sum(owned.lose(process) for owned in partitions):
                log.warning("Gateway %s (%s) is lost; releasing its sessions", *process)
        if absent := self._liveness.absent:
            for owned in partitions:
                owned.take_over_from(absent)

    def _sessions_besides(self, owned: OwnedPartition, partitions: Collection[OwnedPartition]) -> Census:
        return sum(
            (other.ownership.census for other in partitions if other is not owned), self.counts.elsewhere
        )
