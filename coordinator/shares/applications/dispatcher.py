"""Dispatches one APPLICATION share group's messages, from the partitions assigned here to the members served here.

The deliveries and the group's offsets are one transaction. Without a member the dispatcher leaves the group, and
messages wait in the shared-subscription topic or go to other coordinators.

This coordinator may learn late that a member's node is lost, or be that node. The session's owner writes the loss to
the subscription log before it reads the member's topic, and waits for open transactions. So the members are checked in
that log between the flush and the commit: either the owner finds a delivery, or the dispatcher chooses again.
"""

import asyncio
import logging
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import override

from coordinator.context import CoordinatorContext
from coordinator.node_topics import node_topic
from coordinator.shares.applications.dispatch import Delivery, GroupMessage, GroupPartition
from coordinator.shares.applications.members import Member, Members
from coordinator.shares.commits import MembersChangedError
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.contracts import shared_record
from sluicemq.contracts.application_shares import GroupDeduplication, consumer_group, share_target, source_of
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.formats.errors import RecordError
from sluicemq.formats.topics import ShareFilter
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import (
    Message,
    TopicPartition,
)
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, Takeover
from sluicemq.kafka_io.groups.worker import GroupWorker
from sluicemq.kafka_io.metadata import Metadata
from sluicemq.kafka_io.records import position_of, record_headers
from sluicemq.kafka_io.transactions import Transaction

log = logging.getLogger(__name__)

_IDLE = 0.2  # seconds that a poll may wait; how soon the partitions are free for other nodes depends on it


class GroupDispatcher(GroupRole[GroupPartition]):
    """For one group; it runs until its worker is stopped."""

    def __init__(
        self,
        context: CoordinatorContext,
        subscriptions: SubscriptionService,
        share: ShareFilter,
        members: Members,
        previous: GroupDispatcher | None,
    ) -> None:
        """Start. `previous` is the group's last dispatcher here, which may not have stopped yet."""
        self._context = context
        self._name = f"$share/{share.group}/{share.filter}"
        target = share_target(share.filter)
        self._topic = context.topics.application_share_prefix + target
        group = consumer_group(context.topics.prefix, share.group, target)
        self._share = share
        self._members = members
        self._loop = asyncio.get_running_loop()
        self._strategy = context.config.strategies.of(self._name)
        spec = GroupSpec(
            name=f"Dispatcher of {self._name}",
            kafka=context.kafka,
            group=group,
            topic=self._topic,
            client_id=context.member,
            session_timeout_ms=context.session_timeout_ms,
            is_cut_off=context.is_cut_off,
            transactional_id=lambda _: f"{group}@{context.node}",
            positions=context.topics.positions,
            count_deleted=context.counters.count_deleted,
        )
        self.worker: GroupWorker[GroupPartition] = GroupWorker(
            spec, self, previous.worker if previous else None
        )
        self._view = subscriptions.view(self.worker.stopping.is_set)
        self.worker.start()

    @override
    def load(self, takeover: Takeover) -> GroupPartition:
        number = takeover.partition
        committed = takeover.committed
        begin = takeover.resume_offset(committed.offset, may_replay=True)
        source = source_of(Metadata(self._context.kafka).raw_topic_id(self._topic), self._share.group, number)
        return GroupPartition(number, source, begin, _deduplication(committed.metadata), group=self._name)

    @override
    def idle_seconds(self, states: Collection[GroupPartition]) -> float:
        del states
        return _IDLE

    @override
    def process(self, batch: GroupBatch[GroupPartition]) -> None:
        if not batch.records:
            return
        partitions = [batch.states[number] for number in batch.records]
        with self._members.batch() as connected:
            if not connected:
                self.worker.stopping.set()  # the next member starts a new dispatcher
                return
            messages = [
                message
                for partition in partitions
                for message in _take(partition, batch.records[partition.number])
            ]
            offsets = [
                TopicPartition(
                    self._topic, partition.number, partition.next_offset, partition.deduplication.to_text()
                )
                for partition in partitions
            ]
            while True:
                with suppress(MembersChangedError):
                    reachable = self._reachable(self._present(connected))
                    batch.commit(offsets, partial(self._deliver, messages, reachable))
                    break
        unreadable = 0
        for partition in partitions:
            unreadable += partition.unreadable
            partition.unreadable = 0
        self._loop.call_soon_threadsafe(self._count, len(messages), unreadable)

    def _present(self, members: Sequence[Member]) -> list[Member]:
        """The members that the subscription log has. Without one, the messages wait."""
        if not any(map(self._may_receive, members)):
            self._view.catch_up()
        if present := list(filter(self._may_receive, members)):
            return present
        raise KafkaNotReadyError("The members at this coordinator have left, or their node is lost")

    def _may_receive(self, member: Member) -> bool:
        return self._view.groups.may_receive(member.client_id, self._name)

    def _deliver(
        self,
        messages: Sequence[GroupMessage],
        reachable: dict[Member, tuple[KafkaTopic, KafkaTopic]],
        transaction: Transaction,
    ) -> None:
        """Raises `MembersChangedError`."""
        members = list(reachable)
        transaction.watch(self._context.destinations, chain.from_iterable(reachable.values()))
        for message in messages:
            self._write(transaction, Delivery(message, self._strategy.choose(message.origin, members)))
        if messages:
            transaction.flush()
            self._view.catch_up()
            if not all(map(self._may_receive, members)):
                raise MembersChangedError

    def _reachable(self, members: Sequence[Member]) -> dict[Member, tuple[KafkaTopic, KafkaTopic]]:
        """The members whose Kafka topics are available, with those topics (I11). Without one, the messages wait."""
        topics = self._context.topics
        properties = self._context.application_properties
        needed = {
            member: (
                topics.of_application(member.client_id, properties),
                node_topic(topics, member.node, KafkaTopics.share_downlink),
            )
            for member in members
        }
        unavailable = self._context.destinations.unavailable(chain.from_iterable(needed.values()))
        if reachable := {
            member: its
            for member, its in needed.items()
            if not any(topic.name in unavailable for topic in its)
        }:
            return reachable
        raise KafkaNotReadyError(f"No member's Kafka topic is available, such as {min(unavailable)}")

    def _write(self, transaction: Transaction, delivery: Delivery) -> None:
        message = delivery.message
        member = delivery.member
        topics = self._context.topics
        is_direct = not delivery.is_into_session
        headers = shared_record.encode_dispatched(
            message.headers,
            message.source,
            message.offset,
            self._name,
            member.client_id if is_direct else None,
        )
        topic = topics.share_downlink(member.node) if is_direct else topics.application(member.client_id)
        transaction.produce(topic, message.value, b"%d" % message.source, headers)

    def _count(self, deliveries: int, unreadable: int) -> None:
        self._context.counters.application_shared_deliveries += deliveries
        self._context.counters.poison_records += unreadable


def _take(partition: GroupPartition, records: Iterable[Message]) -> Iterator[GroupMessage]:
    for record in records:
        _, offset = position_of(record)
        if (message := partition.take(offset, record.value(), record_headers(record))) is not None:
            yield message


def _deduplication(metadata: str | None) -> GroupDeduplication:
    try:
        return GroupDeduplication.from_text(metadata or "")
    except RecordError as error:
        log.warning("Cannot read the deduplication offsets: %s", error)
        return GroupDeduplication()
