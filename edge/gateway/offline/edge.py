"""`sluicemq gateway --role edge --spool DIR`: listens first, and joins the cluster whenever it can."""

import asyncio
import logging
import time
import uuid
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import cast

from edge.gateway.context import EdgeContext
from edge.gateway.gateway import Edge
from edge.gateway.link.clock import ClusterClock
from edge.gateway.link.downlinks import skip_to_ends
from edge.gateway.link.join_checks import check_cluster, check_edge_access, duplicate_node, edge_downlinks
from edge.gateway.link.lease import Lease
from edge.gateway.link.remote import Superseded
from edge.gateway.link.tuning import uplink_appender
from edge.gateway.offline.link import SpoolingLink
from edge.gateway.sessions.provisional.clients import SpoolingClients
from edge.gateway.settings.config import GatewayConfig
from edge.gateway.spool.spool import Spool
from edge.gateway.spool.uplink import SpoolingUplink
from edge.gateway.threads import to_daemon_thread
from sluicemq.contracts.link.leases import LeaseExpired
from sluicemq.kafka_config.errors import KafkaIOError, KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.role_topics import create_edge_topics
from sluicemq.telemetry.background import watched
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.health import Failure
from sluicemq.telemetry.node.event_loop import Periodic
from sluicemq.telemetry.node.indicators import Indicators

log = logging.getLogger(__name__)

_STALLED = 3.0  # seconds without an answer from Kafka before the edge is offline
_JOINING = 5.0  # further seconds that CONNECTs wait at startup, once Kafka has answered
_POLL = 0.1  # seconds
_RETRY = 1.0  # seconds


class SpoolingEdge:
    """One for the whole process: incarnations change underneath its clients. Create it in the event loop."""

    edge: Edge
    """Available after `start`."""
    _clients: SpoolingClients
    _task: asyncio.Task[None]

    def __init__(
        self, config: GatewayConfig, directory: Path, on_fatal: Callable[[Exception], None] | None = None
    ) -> None:
        """Open the spool, or raise `SpoolError`. `on_fatal` is called when the process cannot continue."""
        self.config = config
        self.counters = Counters()
        self._on_fatal = on_fatal or (lambda error: log.error("The edge cannot continue", exc_info=error))
        kafka = config.connection
        messages, control = edge_downlinks(config)
        self.spool = Spool(directory, config.node, config.spool_max_bytes, config.spool_qos2, on_fatal)
        self._round_trip = round_trip(kafka)
        clock = ClusterClock(self._round_trip)
        self._appender = uplink_appender(kafka, on_fatal, clock)
        self._link = SpoolingLink(config.topics, config.node, self._appender, control, self.spool)
        self._lease = Lease(self._link, config.lease, clock, self._round_trip)
        self._context = EdgeContext(
            config,
            incarnation="",
            counters=self.counters,
            link=self._link,
            messages=messages,
            control=control,
            has_store=True,
            spool=self.spool,
            clock=self._lease.clock,
        )
        self._uplink: SpoolingUplink | None = None
        self._obstacle: str | None = f"Kafka at {kafka} has not answered yet"
        """Why the edge has not joined."""
        self._starting_until = 0.0
        self._shutdown = AsyncExitStack()  # runs in reverse order
        self._shutdown.push_async_callback(self.spool.close)
        self._shutdown.push_async_callback(asyncio.to_thread, control.stop)
        self._shutdown.push_async_callback(self._leave)

    @property
    def is_online(self) -> bool:
        """Whether sessions and subscriptions work."""
        return self._clients.is_online

    async def start(self) -> tuple[str, int]:
        """Listen without waiting for Kafka. Returns and raises as `Edge.listen`."""
        self._link.listen(Superseded, lambda _: self._on_fatal(duplicate_node(self.config, "another edge")))
        self._link.listen(LeaseExpired, self._expired)  # before the edge's listener gives up its clients
        link = Indicators(self.counters, {"link": self._failure}, gauges={"link_up": lambda: self.is_online})
        self.edge = Edge(self._context, link | self.spool.indicators, None)
        self._clients = cast(SpoolingClients, self.edge.sessions.clients)
        watch = Periodic(_POLL, self._watch)
        self._shutdown.callback(watch.stop)
        self._shutdown.push_async_callback(self.edge.stop)
        address = await self.edge.listen()
        self._starting_until = time.monotonic() + _STALLED
        self._task = watched(asyncio.create_task(self._run()))
        self._shutdown.callback(self._cancel)
        watch.start()
        return address

    async def stop(self) -> None:
        """Disconnect the clients, and return the lease if Kafka answers."""
        await self._shutdown.aclose()

    async def _run(self) -> None:
        """One incarnation."""
        try:
            if self._uplink is None:
                await self._connect()
            await self._join()
            while True:
                await self._recover()
                await asyncio.sleep(_POLL)
        except Exception as error:
            self._on_fatal(error)

    async def _connect(self) -> None:
        """Wait for Kafka. A rejected login is reported but not fatal: the site keeps spooling until it is corrected."""
        while True:
            try:
                await to_daemon_thread(self._prepare_topics)
                break
            except KafkaIOError as error:
                if str(error) != self._obstacle:
                    log.error("Cannot join the cluster; spooling and retrying: %s", error)
                self._obstacle = str(error)
                await asyncio.sleep(_RETRY)
        self._starting_until = time.monotonic() + _JOINING
        self._context.control.start()
        self.edge.start_reading()

    def _prepare_topics(self) -> None:
        config = self.config
        if not check_edge_access(config):
            raise KafkaNotReadyError(
                f"Kafka at {config.connection} is unreachable; check the network and --kafka"
            )
        create_edge_topics(config.connection, config.topics, config.node)
        skip_to_ends(config.connection, self._context.messages, self._context.control)

    async def _join(self) -> None:
        self._obstacle = "waiting for a coordinator"
        self._context.incarnation = uuid.uuid4().hex
        self._uplink = self._link.begin(self._context.incarnation)
        cluster = await self._lease.acquire()
        await check_cluster(self.config, cluster, self._link)
        self._context.has_store = cluster.has_store
        self.spool.clock_checked()
        self.edge.monitoring.joined(self._context.incarnation)
        self._obstacle = "forwarding the spool"
        self._uplink.start()
        await self.edge.subscribing.remove_leftovers()
        self._obstacle = None

    async def _recover(self) -> None:
        """Go online after a prompt answer, which shows that the lease still holds, and sets the clock."""
        if self.is_online or self._problem():
            return
        asked_at = time.monotonic()
        await self._lease.clock.synchronize(self._link)
        if time.monotonic() - asked_at <= self._lease.clock.prompt_seconds and not self._problem():
            log.log(logging.WARNING if self._clients.is_offline else logging.INFO, "The edge is online")
            self._starting_until = 0.0
            self._link.is_offline = False
            self._clients.go_online()

    def _watch(self) -> None:
        if (
            not self._clients.is_offline
            and time.monotonic() > self._starting_until
            and (failure := self._failure())
        ):
            but = (
                ""
                if self.config.spool_qos2
                else " except QoS 2 of persistent sessions (see SLUICEMQ_SPOOL_QOS2)"
            )
            log.warning("The edge is offline: %s. It spools all publishes%s", failure.reason, but)
            self._clients.go_offline()
        self._link.is_offline = self._clients.is_offline

    def _problem(self) -> str | None:
        if self._link.stalled_for > self._round_trip.limit(_STALLED):
            return "Kafka does not acknowledge the uplink; check the network"
        if failure := self._lease.failure():
            return failure.reason
        return self._obstacle or ("the spool has a backlog" if self.spool.is_behind else None)

    def _failure(self) -> Failure | None:
        reason = self._problem() or (None if self.is_online else "waiting for a coordinator")
        return None if reason is None else Failure(reason, is_degraded=True)

    def _expired(self, _: LeaseExpired) -> None:
        log.warning("The lease has expired, and the cluster has released this edge's sessions; joining again")
        self._lease.stop()
        self._link.end(self._clients.registered())
        if self._uplink is not None:
            self._uplink.close()
        if not self._task.cancelling():  # otherwise the edge is stopping
            self._cancel()
            self._task = watched(asyncio.create_task(self._run()))

    def _cancel(self) -> None:
        self._task.cancel()

    async def _leave(self) -> None:
        if not self._problem():
            with suppress(TimeoutError):
                await asyncio.wait_for(self.spool.forwarded(), _STALLED)
        self._lease.release()
        if self._uplink is not None:
            self._uplink.close()
        self._appender.close(max(_STALLED - self._appender.stalled_for, 0))
