"""The gateway put together: which part gets what from which. Read this to see the whole of it."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from contextlib import closing
from typing import TYPE_CHECKING, Protocol

from contracts.state_record import Authentication
from coordinator.kafka_setup import essential_topics
from coordinator.publishing.lost_offsets import UsedOffset, check_offsets
from coordinator.sessions.membership import group_of
from coordinator.sessions.node_id import await_sole_use
from coordinator.sessions.service import ClusterPart
from coordinator.subscriptions.tail import SubscriptionTail
from coordinator.subscriptions.view import SubscriptionView
from edge.gateway.connection_events import ConnectionEvents
from edge.gateway.connections.connection import Connection, Outbox
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.fanout import Fanout
from edge.gateway.delivery.pipeline import DeliveryPipeline
from edge.gateway.listeners.listeners import Listeners
from edge.gateway.monitoring.metrics.checks import KafkaCheck
from edge.gateway.monitoring.metrics.component_health import ComponentHealth
from edge.gateway.monitoring.metrics.indicators import Indicators
from edge.gateway.monitoring.status_reporter import StatusReporter
from edge.gateway.monitoring.tracing.tracer import Tracer
from edge.gateway.monitoring.tracing.tracing import Tracing
from edge.gateway.publish.pipeline import PublishPipeline, Views
from edge.gateway.sessions.requests import Requests
from edge.gateway.settings.config import GatewayConfig
from edge.gateway.subscriptions.retained.service import Retention
from kafkaio.clients import START_TIMEOUT
from kafkaio.errors import KafkaNotReadyError
from kafkaio.groups.members import GroupDescriber
from kafkaio.offsets import from_end
from kafkaio.reader import LogReader
from telemetry.announcements import announce
from telemetry.counters import Counters
from telemetry.health import Asked

if TYPE_CHECKING:
    from edge.gateway.access.access import Access

log = logging.getLogger(__name__)

_HEAD_START = 10.0  # the most seconds that delayed and retained messages wait for sessions and shares to load
_FAREWELL = 5.0  # seconds for what clients leave behind to reach Kafka, and the same again for what is left


class Gateway:
    """One node. Make it, and `start` it, inside its event loop."""

    def __init__(self, config: GatewayConfig, on_fatal: Callable[[Exception], None] | None = None) -> None:
        """Connect the components. `on_fatal` is called if the producer or a background load fails for good.

        Raises:
            KafkaAccessError: The login to Kafka failed, or an ACL is missing.
            KafkaNotReadyError: Kafka does not answer, or lacks a topic.
            StoreUrlError, StoreUnavailableError: There is no such store, or it does not answer.
            CertificateFilesError: A listener with TLS has no certificate that it could use.
            IdentityError: A setting of authentication is wrong, or the database of identity does not answer.
        """
        self.config = config
        self._on_fatal = on_fatal
        self.counters = Counters()
        self._background_start: asyncio.Task[None] | None = None
        self.outbox = Outbox()
        self.limits = config.mqtt_limits
        self.listeners = Listeners(config, self._connection, self.counters)
        self._access = self._make_access()
        life = EdgeContext(config, self.counters, on_fatal)
        self._me, self._local, self._appender = life.me, life.local, life.appender
        self._make_logs(life)
        views = self._views(life)
        self._way_in = PublishPipeline(life, self._tail, views, self._retention, self._requests)
        self._delivery = DeliveryPipeline(life, self._retention, self._requests, self.limits)
        self._part = ClusterPart(life, self._way_in, self._delivery, self._retention, self._requests, views)
        self._way_in.pulse = self._part.pulse
        self.delayed, self.sessions, self.dispatcher = (
            self._way_in.delayed,
            self._part.clients,
            self._part.dispatcher,
        )
        self._reception = ConnectionEvents(
            life, self._way_in, self._delivery, self._part, self._tracing, self._access
        )
        self.health = self._make_health(life)
        self._report = StatusReporter(
            life, self._way_in, self._connection(), lambda: self._part.owner.liveness.living,
            lambda: self.listeners.addresses, self._authentication, self.health,
        )  # fmt: skip
        self._reception.system = self._report.system
        self._make_way_out(life)
        self.signs = Indicators(
            life.appender, self._way_in.ingress, self._way_in.probing, self._part.pulse, life.local,
            self._retention.view, life.fresh, lambda: self._report.system.connections,
        )  # fmt: skip

    def _make_access(self) -> Access | None:
        """Who is let in; None: everybody, and what would ask takes neither memory nor time to load."""
        config = self.config
        if not config.asks_who:
            return None
        from edge.gateway.access.access import open_access

        url = None if config.database is None else config.database.get_secret_value()
        return open_access(
            url, self.counters, config.connect_timeout,
            lambda connection, event: self.sessions.connect(connection, event),
            lambda connection: self._delivery.subscribing.drop_unauthorized(connection),
        )  # fmt: skip

    def _make_logs(self, life: EdgeContext) -> None:
        """What is read from its beginning, or always: subscriptions, retained messages, answers, traces."""
        kafka, topics, node, counters = life.kafka, life.topics, life.node, life.counters
        self._tail = SubscriptionTail(
            kafka, topics.subscriptions, life.tables, node, life.fresh, counters, life.groups,
            self._contradict, life.claims,
        )  # fmt: skip
        self._tracing = Tracing(topics, node, life.appender, counters, self._trace)
        self._requests = Requests(kafka, topics, node, life.appender, counters, self._tracing.take)
        self._retention = Retention(
            kafka, topics, life.partitions[topics.retained], node, life.appender, life.local,
            counters, lambda: self._tail.positions,
        )  # fmt: skip

    def _make_health(self, life: EdgeContext) -> ComponentHealth:
        topics = essential_topics(life.topics, life.node)
        return ComponentHealth(
            {
                "kafka": Asked(KafkaCheck(life.kafka, topics, lambda: life.appender.stalled_for)),
                "sessions": self._part.owner.worker.failure,
                "shares": self.dispatcher.worker.failure,
                "delayed": self.delayed.timekeeper.worker.failure,
                "application_shares": self._delivery.application_shares.failure,
            }
        )

    def _views(self, life: EdgeContext) -> Views:
        return lambda is_stopping: SubscriptionView(
            life.kafka, life.topics.subscriptions, life.tables, self._tail, life.groups, is_stopping
        )

    def _make_way_out(self, life: EdgeContext) -> None:
        """Routed records, on their way to clients that are served while they are connected."""
        self._fanout = Fanout(
            life.local, life.marks, life.counters, self._way_in.probing.answered, self.sessions.connected,
            self._delivery.returning.give_back, self._retention.order,
        )  # fmt: skip
        # No client of an earlier life is here any more; what comes after this moment is read, whenever that may be.
        names = life.topics.downlink(life.node), life.topics.share_downlink(life.node)
        self._downlink_starts = [from_end(life.kafka, name) for name in names]
        self._downlink = LogReader(
            life.kafka,
            "downlink",
            lambda batch: self._fanout.take(batch.records),
            loop=asyncio.get_running_loop(),
        )

    async def start(self) -> tuple[str, int]:
        """Catch up with the subscription log, join the owners, then listen; prints LISTENING with the addresses.

        Returns:
            That of the TCP listener, if there is one: host and port.

        Raises:
            KafkaNotReadyError: Kafka does not let it join.
            DuplicateNodeError: A running gateway has the same node id.
            DatabaseUnavailableError: The database of identity does not answer.
            OSError: An address can't be listened on; it stands in `filename`.
        """
        config = self.config
        await self._tail.load()
        persistence = self._delivery.persistence
        await self._check_offsets(persistence.used_offsets() if persistence else set())
        self._tail.start()
        await self._await_sole_use()  # before writing anything in this node's name
        buried = asyncio.Event()
        self._delivery.subscribing.bury(self._tail.leftovers(), buried.set)
        await buried.wait()  # before an owner may give the clients of this node's earlier life to others
        self._downlink.start(self._downlink_starts)
        if persistence:
            persistence.start()
        self._requests.start(self.sessions)
        await self._join_groups()
        await self._await_sole_use()  # another may have started at the same time
        if self._access is not None:
            await self._access.start()
        announce("LISTENING", {"node": config.node} | await self.listeners.open())
        self._way_in.probing.start()
        self._report.start()
        return self.listeners.tcp

    async def _await_sole_use(self) -> None:
        config = self.config
        with closing(GroupDescriber(config.connection, group_of(config.topic_prefix))) as describer:
            await await_sole_use(describer, self._me, config.session_timeout)

    async def _join_groups(self) -> None:
        owner = self._part.owner
        for role in (owner, self.dispatcher, self.delayed):
            role.start()
        self._background_start = asyncio.create_task(self._start_in_background())
        if not await asyncio.to_thread(owner.liveness.joined.wait, START_TIMEOUT):
            raise KafkaNotReadyError(
                f"Cannot join the consumer group {group_of(self.config.topic_prefix)} at {self.config.connection}. "
                "Check that all brokers are reachable, and that they allow SLUICEMQ_SESSION_TIMEOUT_SEC."
            )

    async def _start_in_background(self) -> None:
        """Loads compete for the interpreter, so those that a CONNECT waits for go first.

        Meanwhile, a SUBSCRIBE that needs retained messages waits at their barrier (I9).
        """
        deadline = time.monotonic() + _HEAD_START
        for worker in (self._part.owner.worker, self.dispatcher.worker):
            await asyncio.to_thread(worker.loaded.wait, deadline - time.monotonic())
        self.delayed.timekeeper.start()
        retained = self._retention.tail
        try:
            await retained.load()
            retained.put_right()
            retained.start()
            if used := self._retention.view.used_offsets():
                await self._check_offsets(used)
        except Exception as error:
            if self._on_fatal is None:
                raise
            self._on_fatal(error)

    async def _check_offsets(self, used: set[UsedOffset]) -> None:
        config = self.config
        await asyncio.to_thread(
            check_offsets,
            config.connection,
            config.topics,
            config.node,
            used,
            skip_lost=config.skip_lost_offsets,
        )

    async def stop(self) -> None:
        """Take no more clients, send the ones here away, and end what belongs to them in Kafka."""
        way_in, delivery, part, report = self._way_in, self._delivery, self._part, self._report
        self.listeners.close()
        if self._background_start is not None:
            self._background_start.cancel()
        way_in.probing.stop()
        report.system.stop()
        part.pulse.stop()
        if self._access is not None:
            await self._access.close()
        await self.sessions.close(_FAREWELL)
        report.system.publish_events()
        delivery.subscribing.stop()
        await _stopped(delivery.application_shares, self.dispatcher, self.delayed)
        self._tracing.stop()
        self._requests.stop()
        delivery.applications.stop()
        await _stopped(way_in.barrier, self._downlink, self._tail, self._retention)
        report.history.stop()
        report.state.stop()
        if left := self._appender.flush(_FAREWELL):
            log.warning(
                "stopped with %d records that Kafka has not acknowledged; no client was told otherwise", left
            )
        if part.releases:
            part.releases.cancel()
        await asyncio.to_thread(part.owner.stop)
        part.fresh_headers.close()
        if part.releases:
            part.releases.close()
        if delivery.persistence:
            delivery.persistence.stop()

    def _connection(self) -> Connection:
        return Connection(self._reception, self.limits, self.outbox, self.config.max_unsent_bytes)

    def _authentication(self) -> Authentication:
        return Authentication() if self._access is None else self._access.in_force

    def _trace(self, tracer: Tracer | None) -> None:
        """Put the tracer where messages pass, or take it away."""
        self._way_in.ingress.tracer = self._fanout.tracer = tracer
        if self._delivery.persistence is not None:
            self._delivery.persistence.trace(tracer)
        for connection in self.sessions:
            connection.tracer = tracer

    def _contradict(self, client_id: str, filter: str) -> None:
        connection = self.sessions.connected(client_id)
        if connection is not None:
            self._part.pulse.check()  # who stood still has the client no more, and is not to say otherwise
            self._delivery.subscribing.renew(connection, filter)


class Stoppable(Protocol):
    """A part with a thread of its own."""

    def stop(self) -> None:
        """End it; blocks until it has ended."""


async def _stopped(*parts: Stoppable) -> None:
    """Stop parts, all at once: each may take as long as its thread's last look at Kafka."""
    await asyncio.gather(*(asyncio.to_thread(part.stop) for part in parts))
