"""The share dispatcher: chooses members for the partitions of `tbmq.msg.shared` that are assigned to this node.

A batch brings the view of members up to date (I2) and decides. A partition's writes are appended if they may be
repeated, and its position is committed later. Otherwise both are one transaction. Each way waits for Kafka's
acknowledgement, so they keep one order.
"""

import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from typing import NamedTuple, override

from coordinator.background_reads import BackgroundReads
from coordinator.context import CoordinatorContext
from coordinator.forwarding.backlogs import Backlogs
from coordinator.shares.appends import Appends, Queued
from coordinator.shares.commits import Commits, MembersChangedError, changed_members
from coordinator.shares.dispatch import (
    Deliver,
    Park,
    Report,
    SharedMessage,
    Write,
    is_abandoned,
    receiver,
)
from coordinator.shares.parked import Found, ParkedQueue, Read, list_queues, read_further
from coordinator.shares.partition import DispatchedPartition
from coordinator.shares.writing import Decided, Records
from coordinator.subscriptions.groups import Member
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.contracts.consumer_groups import shares_group
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, Takeover
from sluicemq.kafka_io.groups.worker import GroupWorker

_IDLE = 0.5  # seconds that a poll may wait; stopping and the last commit depend on it
_SOON = 0.05  # the same while messages are parked, whose members may reconnect
_READING = 0.01  # and while parked messages are being read
_LAST_BATCH = 2.0  # seconds that a stop waits before it cancels the batch, whose messages are then repeated

_Batch = GroupBatch[DispatchedPartition]


class _Gift(NamedTuple):
    """Parked messages for a member. Without one, their group is abandoned and its queue is discarded."""

    partition: DispatchedPartition
    queue: ParkedQueue
    messages: list[tuple[int, SharedMessage]]
    member: Member | None
    is_last: bool


class Dispatcher(GroupRole[DispatchedPartition]):
    """One for each coordinator."""

    def __init__(
        self,
        context: CoordinatorContext,
        subscriptions: SubscriptionService,
        backlogs: Backlogs | None,
        responsive: Callable[[Collection[str]], set[str]],
    ) -> None:
        """Prepare to join the group.

        Args:
            context: The coordinator's.
            subscriptions: Knows the members.
            backlogs: Reads parked messages; None without a session store. `stop` closes it.
            responsive: Selects the nodes that can take messages now.
        """
        self._context = context
        topics = context.topics
        self._backlogs = backlogs
        self._responsive = responsive

        def count_deleted(records: int) -> None:
            if subscriptions.groups.has_any:  # otherwise the topic gets only the router's markers
                context.counters.count_deleted(records)

        spec = GroupSpec(
            name="Share dispatcher",
            kafka=context.kafka,
            group=shares_group(topics.prefix),
            topic=topics.shares,
            client_id=context.member,
            session_timeout_ms=context.session_timeout_ms,
            is_cut_off=context.is_cut_off,
            transactional_id=lambda number: f"{topics.shares}-{number}",
            state_topics=(topics.share_states,),
            count_deleted=count_deleted,
        )
        self.worker = GroupWorker(spec, self)
        self._cancelled = threading.Event()
        self._view = subscriptions.view(self._cancelled.is_set)
        self._records = Records(topics, context.destinations)
        self._appends = Appends(context.kafka, self._records)
        self._commits = Commits(self._records, self._view, context.round_trip, context.config.session_timeout)
        self._reads: BackgroundReads[Read, Found] | None = None
        if backlogs is not None:
            readers = partial(list_queues, backlogs), partial(read_further, backlogs)
            self._reads = BackgroundReads("the parked messages of share groups", *readers)
        self._latest: dict[int, DispatchedPartition] = {}
        """By number, also after a reload or a rebalance has taken it."""

    def stop(self) -> None:
        """Commit and leave the group. Blocks."""
        impatience = threading.Timer(_LAST_BATCH, self._cancelled.set)
        impatience.start()
        self.worker.stop()
        impatience.cancel()
        self._commits.close()
        self._appends.close()
        if self._backlogs is not None and self._reads is not None:
            self._backlogs.cancel()
            self._reads.close()
            self._backlogs.close()

    @override
    def load(self, takeover: Takeover) -> DispatchedPartition:
        number = takeover.partition
        topics = self._context.topics
        state = takeover.latest(topics.share_states)
        partition = DispatchedPartition(number, self._context.config.strategies, state)
        offset = takeover.resume_offset(partition.next_offset, may_replay=True)
        partition.resume(offset, takeover.ends[topics.shares], self._latest.get(number))
        return partition

    @override
    def idle_seconds(self, states: Collection[DispatchedPartition]) -> float:
        if self._reads is not None and self._reads.is_busy:
            return _READING
        return _SOON if any(partition.dispatch.parked for partition in states) else _IDLE

    @override
    def process(self, batch: _Batch) -> None:
        self._commits.check(batch)
        self._find_due(batch.states.values())
        for read, found in self._reads.take_results() if self._reads else ():
            read.queue.take(read, found)
        self._read_parked(batch.states.values())  # The next reads need not wait for this batch's transaction.
        if batch.records or any(map(_can_unpark, batch.states.values())):
            self._dispatch(batch)
        self._read_parked(batch.states.values())
        self._commits.commit_if_due(batch)

    @override
    def hand_over(self, batch: _Batch) -> None:
        self._commits.hand_over(batch)

    def _dispatch(self, batch: _Batch) -> None:
        self._view.catch_up()
        self._find_due(batch.states.values())
        for partition in batch.states.values():
            self._open_queues(partition)
        self._give(batch)
        busy = [batch.states[number] for number in sorted(batch.records)]
        for partition in busy:
            self._latest[partition.number] = partition
            partition.take(batch.records[partition.number])
        planned = self._plan(busy)
        if any(writes for _, writes in planned):
            self._appends.connect()  # it gets ready during the first batch, which takes a transaction
        self._commits.check(batch)  # the process may have stalled since
        self._append([(partition, writes) for partition, writes in planned if partition.may_append(writes)])
        if rest := [(partition, writes) for partition, writes in planned if partition.dispatch.pending]:
            self._commit(rest, batch)

    def _find_due(self, partitions: Iterable[DispatchedPartition]) -> None:
        changed = self._view.groups.take_changed()
        for partition in partitions:
            partition.due |= changed & partition.dispatch.parked
            partition.dispatch.forget_empty(changed, self._view.groups.members)

    def _plan(self, busy: Sequence[DispatchedPartition]) -> Decided:
        nodes = self._reachable(
            {message.group for partition in busy for message in partition.dispatch.pending}
        )
        return [(partition, partition.dispatch.plan(self._view.groups.members, nodes)) for partition in busy]

    def _append(self, planned: Decided) -> None:
        """Write without a transaction."""
        appended = self._appends.append(planned)
        if appended.queued:
            self._report_late(appended.queued)
        self._planned(planned, appended.dropped)

    def _report_late(self, queued: Sequence[Queued]) -> None:
        """A member's subscription changes before its owner reads its queue, so only then can that read miss these."""
        changed = changed_members(self._view, [append.write for append in queued])
        late: dict[tuple[DispatchedPartition, Member], list[int]] = {}
        for partition, write, offset in queued if changed else ():
            if (write.message.group, write.member) in changed:
                if offset is None or offset < 0:
                    raise KafkaNotReadyError(
                        "Kafka did not report the offset of a delivery to a member that left"
                    )
                late.setdefault((partition, write.member), []).append(offset)
        self._appends.append(
            [(partition, [Report(member, tuple(own))]) for (partition, member), own in late.items()]
        )

    def _commit(self, planned: Decided, batch: _Batch) -> None:
        while True:
            try:
                dropped = self._commits.commit(batch, planned)
                break
            except MembersChangedError:
                for partition, _ in planned:
                    partition.dispatch.undo()
                planned = self._plan([partition for partition, _ in planned])
        self._planned(planned, dropped)

    def _planned(self, planned: Decided, dropped: list[str]) -> None:
        """The writes are durable, except for `dropped` deliveries."""
        counters = self._context.counters
        delivered = 0
        for partition, writes in planned:
            partition.dispatch.planned()
            partition.written()
            parked = [write for write in writes if isinstance(write, Park)]
            partition.remember(parked)
            # The members of these groups may have changed already.
            partition.due.update(write.message.group for write in parked)
            counters.shared_parked += len(parked)
            delivered += sum(isinstance(write, Deliver) for write in writes)
            counters.drop_shared("no_member", partition.dispatch.take_dropped())
        counters.shared_deliveries += delivered - len(dropped)
        counters.drop_shared("unreachable", dropped)

    def _reachable(self, groups: Iterable[str]) -> Collection[str]:
        """The nodes with online members of these groups that are responsive and can be written to."""
        nodes = {
            member.node for group in groups for member in self._view.groups.members(group) if member.is_online
        }
        nodes = self._responsive(nodes)
        return nodes - self._records.unreachable(nodes)

    def _open_queues(self, partition: DispatchedPartition) -> None:
        """Keep a queue for each group whose parked messages have a receiver, or will never have one."""
        due = partition.due & partition.dispatch.parked
        partition.due = set()
        for group in sorted(due) if self._reads else ():
            members = self._view.groups.members(group)
            if receiver(members) is None and not is_abandoned(members):
                partition.queues.pop(group, None)  # The store's limits apply again.
            elif group not in partition.queues:
                partition.queues[group] = ParkedQueue(group)

    def _read_parked(self, partitions: Iterable[DispatchedPartition]) -> None:
        if self._reads is None:
            return
        for partition in partitions:
            for queue in partition.queues.values():
                if (read := queue.next_read()) is not None:
                    self._reads.add(read, can_share=read.needs_listing)
        self._reads.start()

    def _give(self, batch: _Batch) -> None:
        """Deliver the parked messages that are in memory, of all groups in one transaction."""
        while gifts := self._gifts(batch.states.values()):
            writes: dict[DispatchedPartition, list[Write]] = {}
            for partition, queue, messages, member, is_last in gifts:
                batch.changed.add(partition.number)
                given = partition.dispatch.give(queue.group, messages, member, is_last)
                writes.setdefault(partition, []).extend(given)
            try:
                unreachable = self._commits.commit(batch, list(writes.items()))
            except MembersChangedError:
                for partition in writes:
                    partition.dispatch.undo()
            else:
                self._context.counters.drop_shared("unreachable", unreachable)
                self._given(gifts)
                return

    def _gifts(self, partitions: Iterable[DispatchedPartition]) -> list[_Gift]:
        ready = [
            (partition, queue)
            for partition in partitions
            for queue in partition.queues.values()
            if queue.can_give
        ]
        nodes = self._reachable(queue.group for _, queue in ready) if ready else ()
        gifts = []
        for partition, queue in ready:
            members = self._view.groups.members(queue.group)
            if is_abandoned(members):
                gifts.append(_Gift(partition, queue, [], None, is_last=True))
            elif (member := receiver(members, nodes)) is not None:
                messages = queue.oldest()
                gifts.append(_Gift(partition, queue, messages, member, is_last=len(messages) == len(queue)))
        return gifts

    def _given(self, gifts: Iterable[_Gift]) -> None:
        for partition, queue, messages, member, is_last in gifts:
            partition.dispatch.given()
            queue.remove(messages)
            if member is None:
                self._context.counters.drop_shared("no_member", [queue.group] * queue.stored)
            if is_last:
                del partition.queues[queue.group]


def _can_unpark(partition: DispatchedPartition) -> bool:
    return bool(partition.due) or any(queue.can_give for queue in partition.queues.values())
