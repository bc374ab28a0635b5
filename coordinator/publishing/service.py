"""The facade of publishing."""

import asyncio
from collections.abc import Callable
from functools import partial
from itertools import islice

from coordinator.context import CoordinatorContext
from coordinator.publishing.batch_publisher import BatchPublisher
from coordinator.publishing.decision import PublishDecision
from coordinator.publishing.delayed_publisher import DelayedPublisher
from coordinator.publishing.delayed_quota import DelayedQuota
from coordinator.publishing.edge_probes import EdgeProbes
from coordinator.publishing.fenced_writer import FencedWriter
from coordinator.publishing.hooked_retention import HookedRetention
from coordinator.publishing.late_values import LateValues
from coordinator.publishing.latest_values import LatestValues
from coordinator.publishing.node_transactions import NodeTransactions
from coordinator.publishing.prober import Prober
from coordinator.publishing.publisher import Publisher
from coordinator.publishing.router_view import RouterView
from coordinator.publishing.value_searches import ValueSearches
from coordinator.retained.service import RetainedService
from coordinator.services import Answer, Peer
from coordinator.subscriptions.route_headers import RouteHeaders
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.contracts import probe_record
from sluicemq.contracts.link.publishing import GetPublishEnds, ProbeAnswered, PublishEnds
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS, START_SECONDS
from sluicemq.kafka_io import KafkaError
from sluicemq.kafka_io.barrier import LogBarrier
from sluicemq.kafka_io.batches import Batch, last_per_key
from sluicemq.kafka_io.end_offsets import EndOffsets
from sluicemq.kafka_io.offsets import first_ends
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.tail import LogTail
from sluicemq.telemetry.announcements import announce


class PublishingService:
    """Create it in the event loop."""

    def __init__(
        self, context: CoordinatorContext, subscriptions: SubscriptionService, retained: RetainedService
    ) -> None:
        kafka = context.kafka
        topics = context.topics
        partitions = context.partitions
        self._context = context
        self._subscriptions = subscriptions
        self._followed: list[str] = []
        self.quota = DelayedQuota(context.config.delayed_max, max_bytes=context.config.delayed_max_bytes)
        self.quota.allowance.is_loading = self.quota.is_limited
        self._retained = retained
        delaying = DelayedPublisher(
            TopicPartitioner(context.partitioner.rules, partitions[topics.delayed]), self.quota
        )
        self._decision = PublishDecision(delaying, HookedRetention(context, retained.quota))
        self._ends = EndOffsets(kafka)
        self.router_view = RouterView(partitions[topics.publishes], partitions[topics.subscriptions])
        self.probing = Prober(
            topics.publishes,
            partitions[topics.publishes],
            context.node,
            context.publish_appender,
            subscriptions.pending,
            self.router_view,
            context.config.probe_interval,
            self._routed,
        )
        self.fenced = FencedWriter(
            lambda is_stopping: NodeTransactions(
                context, self.batch_publisher(is_stopping, is_for_queue=True), is_stopping
            )
        )
        """For the edge in this process, and for the node's own retained `$SYS` values."""
        self._publisher = Publisher(
            context,
            partial(
                LogBarrier,
                kafka,
                topics.subscriptions,
                partitions[topics.subscriptions],
                subscriptions.tail,
                pause=context.config.batch_delay,
            ),
            subscriptions.pending,
            self.probing.pruner.make_room,
            self._decision,
            self.fenced,
        )
        self.publish = self._publisher.publish
        """`Link.publish` for the edge in this process."""
        self._edge_probes = EdgeProbes(context)
        context.services.on_request(ProbeAnswered, self._probe_answered)
        context.services.on_query(GetPublishEnds, self._get_ends)

    def batch_publisher(
        self, is_stopping: Callable[[], bool], *, is_for_queue: bool = False
    ) -> BatchPublisher:
        """A publisher for a thread. Call this in the event loop. `is_for_queue` is as in `LatestValues`."""
        routes = self.route_headers(is_stopping)
        searches = ValueSearches(self._context, self._retained.quota, is_stopping)
        latest = LatestValues(self._retained, searches, is_stopping, is_for_queue=is_for_queue)
        late = LateValues(latest.of, searches.ahead)
        return BatchPublisher(self._context, routes, self._decision, self._retained.quota, late)

    def route_headers(self, is_stopping: Callable[[], bool]) -> RouteHeaders:
        """The same for a thread that writes its messages itself."""
        subscriptions = self._subscriptions
        view = subscriptions.view(is_stopping)
        return RouteHeaders(view, subscriptions.pending, self.probing.pruner.make_room)

    async def fence_baseline(self) -> None:
        """Make the router's table cover the routes that were not loaded. Await it before any publish.

        Raises:
            KafkaNotReadyError: Kafka does not accept the fence.
        """
        if not any(versions := self._subscriptions.baseline.versions):
            return
        context = self._context
        done: asyncio.Future[KafkaError | None] = asyncio.get_running_loop().create_future()
        self.probing.pruner.fence(versions, done.set_result)
        await asyncio.wait([done], timeout=context.round_trip.limit(START_SECONDS, CONNECT_ROUND_TRIPS))
        if (problem := done.result() if done.done() else "no answer") is not None:
            raise KafkaNotReadyError(
                f"Cannot write to every partition of {context.topics.publishes}: {problem}. "
                f"Check its replicas in Kafka at {context.kafka}."
            )

    def start(self) -> None:
        """Start reading probe answers; raises `KafkaNotReadyError`.

        Call `probing.start` once the node serves: the first answer announces ROUTED.
        """
        context = self._context
        topics = self._context.topics
        self.fenced.start()
        if not context.has_edge:
            downlink = topics.downlink(context.node)
            self._followed.append(downlink)
            context.reader.follow(downlink, first_ends(context.kafka, downlink, 1), self._read_answers)

    async def count_delayed(self) -> None:
        """Load the delayed messages' quota, then follow their log; raises `KafkaNotReadyError`."""
        if not self.quota.is_limited:  # only a limit is worth reading all delayed messages
            return
        context = self._context
        topic = self._context.topics.delayed
        starts = dict.fromkeys(range(context.partitions[topic]), 0)
        # Batch by batch, because the waiting payloads need not fit into memory.
        tail = LogTail(
            context.reader, topic, starts, self.quota.take, lambda batches: last_per_key(islice(batches, 1))
        )
        await tail.load()
        self.quota.allowance.is_loading = False
        self._followed.append(topic)
        tail.start()

    async def stop(self) -> None:
        """Stop all threads. Messages that have not passed the barrier stay unsettled."""
        self.probing.stop()
        self._ends.stop()
        self._publisher.stop()
        await asyncio.gather(
            self.fenced.stop(),
            asyncio.to_thread(self._context.reader.unfollow, *self._followed),
        )

    def _routed(self) -> None:
        announce("ROUTED", {"node": self._context.node})
        self._edge_probes.router_answered()

    def _probe_answered(self, peer: Peer, request: ProbeAnswered) -> None:
        if not peer.is_remote:  # a forged answer would prune routes that the router lacks
            self.probing.answered(request.answer)

    def _read_answers(self, batch: Batch) -> None:
        for headers in filter(probe_record.is_answer, map(record_headers, batch.records)):
            try:
                self.probing.answered(probe_record.decode_answer(headers))
            except RecordError:
                self._context.counters.poison_records += 1

    def _get_ends(self, _peer: Peer, _query: GetPublishEnds, answer: Answer) -> None:
        topic = self._context.topics.publishes
        partitions = [(topic, number) for number in range(self._context.partitions[topic])]
        self._ends.get(
            partitions, lambda ends: answer(PublishEnds(tuple(ends[partition] for partition in partitions)))
        )
