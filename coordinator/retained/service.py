"""The coordinator's part of retained messages: the view of `tbmq.msg.retained`, its repairs, and reads for edges."""

import asyncio
from collections.abc import Callable, Collection
from functools import partial

from coordinator.context import CoordinatorContext
from coordinator.retained.compaction import compact_retained
from coordinator.retained.ordered_copies import OrderedCopies
from coordinator.retained.queued_copies import QueuedCopies
from coordinator.retained.quota import RetainedQuota
from coordinator.retained.reads import PeerReads, ReadSources
from coordinator.retained.repairs import Repairs
from coordinator.retained.reviews import Reviews
from coordinator.retained.updates import ViewUpdates
from coordinator.services import Answer, Peer
from sluicemq.contracts.link.retained import (
    CancelRetainedRead,
    CheckCopies,
    NextRetainedPage,
    ReadRetained,
    ReplacedCopies,
    Snapshot,
)
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.kafka_io.barrier import BlockingBarrier, LogBarrier
from sluicemq.kafka_io.tail import LogTail


class RetainedService:
    """Accepts reads from its construction on; they wait at the barrier until `start` has loaded the log."""

    def __init__(self, context: CoordinatorContext) -> None:
        topic = context.topics.retained
        counters = context.counters
        services = context.services
        partitions = context.partitions[topic]
        self._blocking_barrier = partial(BlockingBarrier, context.kafka, topic, partitions, committed=False)
        self.view = RetainedView()
        config = context.config
        self.quota = RetainedQuota(
            self.view, config.retained_max, config.retained_max_bytes, counters, tenants=context.tenants
        )
        self.quota.allowance.is_loading = True
        repairs = Repairs(
            topic,
            context.publish_appender,
            counters,
            lambda node: node == context.node or node in services.peers,
        )
        self.reviews = Reviews(
            self.view, context.topics.publishes, context.partitioner, context.publish_appender
        )
        self.awaited = self.quota.awaited
        self._updates = ViewUpdates(self.view, self.quota, repairs, counters, self.reviews, self.awaited)
        starts = dict.fromkeys(range(partitions), 0)
        self._tail = LogTail(context.reader, topic, starts, self._updates.take, compact_retained)
        self._barrier = LogBarrier(context.kafka, topic, partitions, self._tail, _call_each)
        queued = QueuedCopies(context.topics, context.appender, counters)
        ordered = OrderedCopies(context.kafka, context.topics, queued)
        self._sources = ReadSources(
            self.view, context.partitioner, self._snapshot, self._when_current, queued, ordered
        )
        self._reads: dict[Peer, PeerReads] = {}
        services.on_query(CheckCopies, self._check)
        services.on_query(ReadRetained, lambda peer, query, answer: self._of(peer).open(query, answer))
        services.on_query(
            NextRetainedPage, lambda peer, query, answer: self._of(peer).next_page(query, answer)
        )
        services.on_request(CancelRetainedRead, lambda peer, request: self._of(peer).cancel(request.read_id))
        services.on_close(self._close)

    async def start(self) -> None:
        """Load the log, which can take long, then follow it. Raises `KafkaNotReadyError`."""
        await self._tail.load()
        self._updates.start()
        self._tail.start()

    async def stop(self) -> None:
        """Stop reading. Open queries get no answer."""
        self._updates.stop()
        self._barrier.stop()
        await asyncio.gather(asyncio.to_thread(self._tail.stop), self._sources.ordered.stop())
        for peer in list(self._reads):
            self._close(peer)

    def barrier(self, is_stopping: Callable[[], bool]) -> BlockingBarrier:
        """For a thread that reads the view. Call it in the event loop."""
        return self._blocking_barrier(self._tail, is_stopping)

    def _when_current(self, filters: Collection[str], proceed: Callable[[], None]) -> None:
        """Call back when the view has each value whose intent is in the log by now (I9).

        The barrier waits for the end of an intent's transaction, but the values can follow the offsets that it has
        asked for. A second barrier covers them.
        """
        intents = self._updates.intents

        def after_first_barrier() -> None:
            if self._updates.intents == intents:
                after_barriers()
            else:
                self._barrier.enter(after_barriers)

        def after_barriers() -> None:
            self.awaited.after(filters, partial(self.reviews.after, filters, proceed))

        self._barrier.enter(after_first_barrier)

    def _check(self, peer: Peer, query: CheckCopies, answer: Answer) -> None:
        def compare() -> None:
            replaced = (index for index, copy in enumerate(query.copies) if not self.view.is_current(*copy))
            if not peer.is_closed:
                answer(ReplacedCopies(tuple(replaced)))

        self._barrier.enter(partial(self.awaited.after, [topic for topic, _, _ in query.copies], compare))

    def _snapshot(self) -> Snapshot:
        return tuple(self._tail.positions.values())

    def _of(self, peer: Peer) -> PeerReads:
        if peer not in self._reads:
            self._reads[peer] = PeerReads(self._sources)
        return self._reads[peer]

    def _close(self, peer: Peer) -> None:
        if (reads := self._reads.pop(peer, None)) is not None:
            reads.close()


def _call_each(callbacks: list[Callable[[], None]]) -> None:
    for callback in callbacks:
        callback()
