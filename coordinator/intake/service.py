"""The intake as a member of its consumer group, which shares the inbox's partitions and with them the edges.

An edge writes everything to its own uplink topic, and one coordinator moves those records to the cluster's topics. When
that coordinator dies, another must go on without losing or repeating a record, and without taking the edge for lost.

For example, co1 has published the records of edge1 up to offset 500, and dies with 501 to 520 in an open transaction.
The records, the edge's results and its position commit together, so none of the twenty has taken effect. co2 loads the
position, tells the edge that it serves it under a new epoch, and reads from 501. The edge's lease starts afresh on
co2's clock. It expires only if Kafka confirms that the uplink has no unread record, so neither a coordinator's
backlog nor an outage of Kafka publishes the wills of a healthy edge's clients.
"""

import asyncio
import re
import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import override

from coordinator.context import CoordinatorContext
from coordinator.intake.commits import Commits
from coordinator.intake.hooked import HookedSource
from coordinator.intake.partition import IntakePartition
from coordinator.intake.pauses import first_held
from coordinator.intake.peers import Epochs, RemotePeers
from coordinator.intake.reader import SourceReader
from coordinator.intake.records import Entry
from coordinator.intake.sources import Effects, Source, Uplink
from coordinator.publishing.service import PublishingService
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.contracts.consumer_groups import intake_group
from sluicemq.contracts.link.leases import EdgeRecord
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.partitioner import partition_of
from sluicemq.formats.message_topics import NODE_ID_PATTERN
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.edge_records import read_edges
from sluicemq.kafka_io.gaps import deleted_unread, may_be_gap
from sluicemq.kafka_io.groups.role import GroupBatch, GroupRole, GroupSpec, Takeover
from sluicemq.kafka_io.groups.worker import GroupWorker
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.topic_cache import TopicCache

_IDLE = 0.2  # seconds that a poll may wait; only rebalances, leases and stopping depend on it
_SWEEP = 0.2  # seconds between looks at the edges without records, so that a batch costs nothing for them
_RETRY = 1.0  # seconds before a source that cannot proceed is read again
_NO_MESSAGE = Result()
_SUSPECT = 1 / 3  # of the lease: two missed heartbeats
_CHECKS = 20  # per lease while an edge is suspect, so that a shorter outage of Kafka is noticed too


class Intake(GroupRole[IntakePartition]):
    """One for each coordinator."""

    def __init__(
        self, context: CoordinatorContext, subscriptions: SubscriptionService, publishing: PublishingService
    ) -> None:
        self._context = context
        self._topics = context.topics
        self._subscriptions = subscriptions
        spec = GroupSpec(
            name="Intake",
            kafka=context.kafka,
            group=intake_group(self._topics.prefix),
            topic=self._topics.inbox,
            client_id=context.member,
            session_timeout_ms=context.session_timeout_ms,
            is_cut_off=context.is_cut_off,
            transactional_id=lambda number: f"{self._topics.inbox}-{number}",
            state_topics=(self._topics.edges,),
            positions=self._topics.positions,
            count_deleted=context.counters.count_deleted,
            fetches=False,
        )
        self.worker = GroupWorker(spec, self)
        self._loop = asyncio.get_running_loop()
        self._uplink_pattern = re.compile(f"{re.escape(self._topics.uplink_prefix)}({NODE_ID_PATTERN})")
        self._reader = SourceReader(context.kafka)
        self._publisher = publishing.batch_publisher(self.worker.stopping.is_set)
        self._commits = Commits(context, self._publisher)
        self._offsets = Offsets(context.kafka, committed=False, timeout=_RETRY)
        self._peers = RemotePeers(context)
        self._epochs: Epochs = {}
        self._swept: Mapping[int, IntakePartition] = {}
        self._sweep_at = 0.0

    def start(self) -> None:
        """Join the group."""
        self.worker.start()

    def stop(self) -> None:
        """Leave the group. Blocks."""
        self.worker.stop()
        self._reader.close()
        self._commits.close()
        self._loop.call_soon_threadsafe(self._peers.update, {}, {})

    @override
    def load(self, takeover: Takeover) -> IntakePartition:
        return IntakePartition(takeover, self._topics, self._new_uplink, self._publisher.hooks.records_of)

    def has_first_partition(self) -> bool:
        """True on one coordinator of the cluster, except during a handover. Any thread may call it."""
        return 0 in self._swept

    def idle_seconds(self, states: Collection[IntakePartition]) -> float:
        """See `GroupRole`. While there are partitions, `process` does the waiting."""
        return 0.0 if states else _IDLE

    def process(self, batch: GroupBatch[IntakePartition]) -> None:
        """See `GroupRole`. After a failure, all partitions are reloaded."""
        uplinks: list[Uplink] | None = None
        if batch.states != self._swept or time.monotonic() >= self._sweep_at:
            uplinks = self._sweep(batch.states)
        records = self._reader.poll(_IDLE if batch.states else 0)
        self._count_gaps(records)
        self._hold_for_searches(records)
        active = [source for source in records if isinstance(source, Uplink)]
        now = time.monotonic()
        silent = [uplink for uplink in uplinks or () if uplink not in records and uplink.paused_until <= now]
        expiring = expired(silent, self._offsets, self._context.topic_cache)
        due = [
            uplink
            for uplink in silent
            if uplink in expiring or (uplink.state.lease_ms and not uplink.is_announced)
        ]
        decided = {source: Effects() for source in records if not isinstance(source, Uplink)}
        self._hold_at_pauses(records, decided)
        for uplink in (*active, *due):
            if (effects := self._begin(uplink, expires=uplink in expiring)) is not None:
                decided[uplink] = effects
        self._decide(records, decided)
        if changed := {source: effects for source, effects in decided.items() if effects.needs_commit}:
            self._commits.commit(batch, changed)
        before = self._epochs
        if uplinks is not None or any(_epoch(uplink) != before.get(uplink.node) for uplink in active):
            everyone = (uplink for state in batch.states.values() for uplink in state.uplinks.values())
            epochs = {uplink.node: epoch for uplink in everyone if (epoch := _epoch(uplink)) is not None}
            self._epochs = before if epochs == before else epochs
        if decided or self._epochs is not before:
            self._loop.call_soon_threadsafe(self._peers.update, self._epochs, decided)

    def _sweep(self, states: Mapping[int, IntakePartition]) -> list[Uplink]:
        """Read the sources of these partitions, and return the uplinks.

        An edge can write nothing but its uplink, so it cannot register: it is discovered by that topic.
        """
        self._swept = states
        self._sweep_at = time.monotonic() + _SWEEP
        names = self._context.topic_cache.names
        partitions = self._context.partitions[self._topics.edges]
        for number, state in states.items():
            if state.listing is not names:
                previous = state.listing
                state.listing = names
                nodes = {found[1] for found in map(self._uplink_pattern.fullmatch, names) if found}
                for node in nodes & state.uplinks.keys() if previous else ():
                    if self._topics.uplink(node) not in previous and self._was_removed(node, number):
                        del state.uplinks[node]
                for node in nodes - state.uplinks.keys():
                    if partition_of(node.encode(), partitions) == number:
                        state.uplinks[node] = self._new_uplink(node, EdgeRecord())
        uplinks = [uplink for state in states.values() for uplink in state.uplinks.values()]
        inboxes = [state.inbox for state in states.values()]
        optional = [*uplinks, *(state.hooked for state in states.values())]
        self._reader.assign([*inboxes, *(source for source in optional if source.topic in names)])
        return uplinks

    def _count_gaps(self, records: Mapping[Source, Sequence[Entry]]) -> None:
        for source, entries in records.items():
            if not entries or entries[0].offset <= source.next_offset:
                continue
            # An edge writes no transactions, so any jump in its uplink is a gap.
            if isinstance(source, Uplink) or may_be_gap(source.next_offset, entries[0].offset):
                deleted = deleted_unread(self._offsets, source.topic, source.partition, source.next_offset)
                source.next_offset += deleted
                self._context.counters.count_deleted(deleted)

    def _hold_for_searches(self, records: dict[Source, list[Entry]]) -> None:
        """A source waits while a worker finds out whether its late messages' topics have been deleted (I27)."""
        retained = [
            (source, content)
            for source, entries in records.items()
            for _, _, content in entries
            if isinstance(content, InboundMessage) and content.retain
        ]
        undecided = self._publisher.undecided(message for _, message in retained)
        for source in {source for source, message in retained if message.topic in undecided}:
            del records[source]
            self._reader.pause(source, _RETRY)

    def _hold_at_pauses(
        self, records: Mapping[Source, list[Entry]], decided: Mapping[Source, Effects]
    ) -> None:
        for source in (source for source in decided if isinstance(source, HookedSource)):
            if (index := first_held(records[source], self._context.kafka, self._topics)) is not None:
                del records[source][index:]
                decided[source].needs_commit = True  # the other partitions wait for its position
                self._reader.pause(source, _RETRY)

    def _was_removed(self, node: str, partition: int) -> bool:
        """Whether `sluicemq nodes remove` has deleted an edge's record, so that its id now names a new edge."""
        return node not in read_edges(self._context.kafka, self._topics, [partition])

    def _new_uplink(self, node: str, state: EdgeRecord) -> Uplink:
        return Uplink(
            self._topics.uplink(node), node, state, self._context.node, self._subscriptions.is_clean_at
        )

    def _decide(self, records: Mapping[Source, Sequence[Entry]], decided: Mapping[Source, Effects]) -> None:
        entries = [(source, entry) for source in decided for entry in records.get(source, ())]
        # Duplicates are left out, because they need neither routes nor room in a quota.
        wanted = [
            entry.content
            if isinstance(entry.content, InboundMessage) and not source.is_duplicate(entry)
            else None
            for source, entry in entries
        ]
        messages = [message for message in wanted if message is not None]
        verdicts = iter(self._publisher.prepare(messages) if messages else ())
        for (source, entry), message in zip(entries, wanted, strict=True):
            source.apply(entry, _NO_MESSAGE if message is None else next(verdicts), decided[source])

    def _begin(self, uplink: Uplink, *, expires: bool) -> Effects | None:
        """An uplink's effects before its records; None if it has no part in this batch."""
        now = time.monotonic()
        # An unavailable topic would fail the transaction of all edges (I11). Such an edge waits, for one lease.
        written = self._commits.answer_topics(uplink)
        effects = Effects(can_answer=not self._context.destinations.unavailable(written))
        if effects.can_answer:
            uplink.unanswerable_since = None
        elif uplink.unanswerable_since is None:
            uplink.unanswerable_since = now
        since = uplink.unanswerable_since
        if since is not None and (now - since) * 1_000 < uplink.state.lease_ms and not expires:
            self._reader.pause(uplink, _RETRY)
            return None
        if expires or (since is not None and uplink.state.lease_ms):
            uplink.expire(effects)
        elif uplink.state.lease_ms and not uplink.is_announced:
            uplink.announce(effects)
        return effects


def _epoch(uplink: Uplink) -> tuple[str, int] | None:
    """The incarnation and epoch of an edge that is being served."""
    return (uplink.state.boot, uplink.state.epoch) if uplink.is_announced and uplink.state.lease_ms else None


def expired(uplinks: Iterable[Uplink], offsets: Offsets, cache: TopicCache) -> set[Uplink]:
    """Call it regularly for the uplinks without new records. It may query Kafka once, and restart leases."""
    now = time.monotonic()
    suspects = [uplink for uplink in uplinks if _is_due(uplink, now)]
    try:
        ends = offsets.ends_of(
            [(uplink.topic, 0) for uplink in suspects if cache.problem(uplink.topic) is None]
        )
    except KafkaException:
        ends = {}
    for uplink in suspects:
        uplink.checked_at = now
        is_deleted = bool(cache.names) and uplink.topic not in cache.names
        end = ends.get((uplink.topic, 0))
        if not is_deleted and (end is None or end > uplink.next_offset):
            uplink.heard_at = now
    return {uplink for uplink in suspects if now - uplink.heard_at > uplink.state.lease_ms / 1_000}


def _is_due(uplink: Uplink, now: float) -> bool:
    lease = uplink.state.lease_ms / 1_000
    return (
        bool(lease)
        and now - uplink.heard_at >= lease * _SUSPECT
        and now - uplink.checked_at >= lease / _CHECKS
    )
