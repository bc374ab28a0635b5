"""The intake as a member of its consumer group, which shares the inbox's partitions and with them the edges."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Mapping, Sequence

from contracts.consumer_groups import intake_group
from contracts.kafka_topics import KafkaTopics
from contracts.link.leases import EdgeRecord
from contracts.link.port import InboundMessage, Result
from contracts.partitioner import partition_of
from coordinator.context import CoordinatorContext
from coordinator.intake.commits import Commits
from coordinator.intake.expiry import has_expired
from coordinator.intake.partition import IntakePartition
from coordinator.intake.peers import Epochs, RemotePeers
from coordinator.intake.reader import EdgeDiscovery, SourceReader
from coordinator.intake.records import Entry
from coordinator.intake.sources import Effects, Source, Uplink
from coordinator.node_topics import node_topic
from coordinator.publishing.service import PublishingService
from coordinator.subscriptions.service import SubscriptionService
from kafkaio.groups.role import GroupBatch, GroupSpec, Role, Takeover
from kafkaio.groups.worker import GroupWorker
from kafkaio.offsets import Offsets

_IDLE = 0.2  # seconds that a poll may wait; only rebalances, leases and stopping depend on it
_RETRY = 1.0  # seconds before a source that cannot proceed is read again
_NO_MESSAGE = Result()


class Intake(Role[IntakePartition]):
    """One for each coordinator."""

    def __init__(
        self, context: CoordinatorContext, subscriptions: SubscriptionService, publishing: PublishingService
    ) -> None:
        self._context, self._topics, self._subscriptions = context, context.topics, subscriptions
        spec = GroupSpec(
            name="Intake",
            kafka=context.kafka,
            group=intake_group(self._topics.prefix),
            topic=self._topics.inbox,
            client_id=context.member,
            session_timeout_ms=context.session_timeout_ms,
            transactional_id=lambda number: f"{self._topics.inbox}-{number}",
            fetches=False,
        )
        self.worker = GroupWorker(spec, self)
        self._loop = asyncio.get_running_loop()
        self._discovery = EdgeDiscovery(context.kafka, self._topics, self.worker.stopping)
        self._reader = SourceReader(context.kafka)
        self._publisher = publishing.batch_publisher(self.worker.stopping.is_set)
        self._commits = Commits(context, self._publisher)
        self._offsets = Offsets(context.kafka, committed=False, timeout=_RETRY)
        self._peers = RemotePeers(context)
        self._epochs: Epochs = {}

    def start(self) -> None:
        """Join the group."""
        self._discovery.thread.start()
        self.worker.start()

    def stop(self) -> None:
        """Leave the group. Blocks."""
        self.worker.stop()
        if self._discovery.thread.is_alive():
            self._discovery.thread.join()
        for client in (self._reader, self._offsets, self._publisher, self._commits):
            client.close()
        self._loop.call_soon_threadsafe(self._peers.update, {}, {})

    def load(self, takeover: Takeover) -> IntakePartition:
        """See `Role`."""
        return IntakePartition(takeover, self._topics, self._new_uplink)

    def idle_seconds(self, states: Collection[IntakePartition]) -> float:
        """See `Role`. While there are partitions, `process` does the waiting."""
        return 0.0 if states else _IDLE

    def process(self, batch: GroupBatch[IntakePartition]) -> None:
        """See `Role`. After a failure, all partitions are reloaded."""
        nodes = self._discovery.nodes
        uplinks = self._uplinks(batch.states, nodes)
        sources = [
            *(state.inbox for state in batch.states.values()),
            *(one for one in uplinks if one.node in nodes),
        ]
        records = self._reader.poll(sources, _IDLE if sources else 0)
        decided = {source: Effects() for source in records if not isinstance(source, Uplink)}
        for uplink in uplinks:
            if (effects := self._begin(uplink, has_records=uplink in records)) is not None:
                decided[uplink] = effects
        self._decide(records, decided)
        if changed := {source: effects for source, effects in decided.items() if effects.needs_commit}:
            self._commits.commit(batch, changed)
        epochs = {
            one.node: (one.state.boot, one.state.epoch)
            for one in uplinks
            if one.is_announced and one.state.lease_ms
        }
        if decided or epochs != self._epochs:
            self._epochs = epochs
            self._loop.call_soon_threadsafe(self._peers.update, epochs, decided)

    def _uplinks(self, states: Mapping[int, IntakePartition], nodes: frozenset[str]) -> list[Uplink]:
        """The uplinks of these partitions, including newly discovered ones."""
        for state in states.values():
            if state.discovered != nodes:
                state.discovered = nodes
                for node in nodes - state.uplinks.keys():
                    if (
                        partition_of(node.encode(), self._context.partitions[self._topics.edges])
                        == state.inbox.partition
                    ):
                        state.uplinks[node] = self._new_uplink(node, EdgeRecord())
        return [uplink for state in states.values() for uplink in state.uplinks.values()]

    def _new_uplink(self, node: str, state: EdgeRecord) -> Uplink:
        return Uplink(
            self._topics.uplink(node), node, state, self._context.node, self._subscriptions.is_clean_at
        )

    def _decide(self, records: Mapping[Source, Sequence[Entry]], decided: Mapping[Source, Effects]) -> None:
        entries = [(source, entry) for source in decided for entry in records.get(source, ())]
        # Duplicates are left out, or their pending routes could use up the batch's room at every attempt.
        wanted = [
            entry.content
            if isinstance(entry.content, InboundMessage) and not source.is_duplicate(entry)
            else None
            for source, entry in entries
        ]
        messages = [message for message in wanted if message is not None]
        verdicts = iter(self._publisher.prepare(messages) if messages else ())
        postponed: set[Source] = set()
        for (source, entry), message in zip(entries, wanted, strict=True):
            prepared = _NO_MESSAGE if message is None else next(verdicts)
            if prepared is None:  # its pending routes do not fit until the router has loaded some
                postponed.add(source)
            elif source not in postponed:
                source.apply(entry, prepared, decided[source])
        for source in postponed:
            self._reader.pause(source, _RETRY)

    def _begin(self, uplink: Uplink, *, has_records: bool) -> Effects | None:
        """An uplink's effects before its records; None if it has no part in this batch."""
        now, discovery = time.monotonic(), self._discovery
        if uplink.paused_until > now:
            return None
        is_deleted = discovery.has_listed and uplink.node not in discovery.nodes
        expires = not has_records and has_expired(uplink, self._offsets, is_deleted=is_deleted)
        is_unannounced = uplink.state.lease_ms and not uplink.is_announced
        if not (has_records or expires or is_unannounced):
            return None
        # An unavailable topic would fail the transaction of all edges (I11). Such an edge waits, for one lease.
        written = (
            node_topic(self._topics, uplink.node, name)
            for name in (KafkaTopics.events, KafkaTopics.disconnects)
        )
        effects = Effects(can_answer=not self._context.destinations.unavailable(written))
        since = uplink.unanswerable_since = None if effects.can_answer else uplink.unanswerable_since or now
        if since is not None and (now - since) * 1_000 < uplink.state.lease_ms and not expires:
            self._reader.pause(uplink, _RETRY)
            return None
        if expires or (since is not None and uplink.state.lease_ms):
            uplink.expire(effects)
        elif is_unannounced:
            uplink.announce(effects)
        return effects
