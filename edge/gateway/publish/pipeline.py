"""Publishes, on their way from clients to the router: what they pass, in which order, and what is asked beside it."""

from __future__ import annotations

from collections.abc import Callable

from coordinator.delayed.delayed_messages import DelayedMessages
from coordinator.delayed.scheduler import SchedulerSetting
from coordinator.publishing.exchanges import Exchanges
from coordinator.publishing.probing import Probing
from coordinator.publishing.router_view import RouterView
from coordinator.subscriptions.route_headers import RouteHeaders
from coordinator.subscriptions.tail import SubscriptionTail
from coordinator.subscriptions.view import SubscriptionView
from edge.gateway.context import EdgeContext
from edge.gateway.publish.admission import Admission
from edge.gateway.publish.ingress import Held, Ingress
from edge.gateway.sessions.requests import Requests
from edge.gateway.subscriptions.retained.service import Retention
from kafkaio.barrier import LogBarrier
from telemetry.announcements import announce
from telemetry.stall_watchdog import StallWatchdog

Views = Callable[[Callable[[], bool]], SubscriptionView]
"""How a thread has what this gateway knows of subscriptions brought up to date; given: whether it is to stop."""


class PublishPipeline:
    """The parts, from the door to the log."""

    pulse: StallWatchdog
    """Set before the first client comes."""

    def __init__(
        self,
        life: EdgeContext,
        tail: SubscriptionTail,
        views: Views,
        retention: Retention,
        requests: Requests,
    ) -> None:
        config, topics = life.config, life.topics
        self.ingress = Ingress(
            topics.publishes,
            life.appender,
            life.fresh,
            life.counters,
            config.max_held_bytes,
            check_payload_format=config.check_payload_format,
            partition=life.partitioner.for_producer,
            max_packet_size=config.max_packet_size,
            on_durable=life.marks.see,
        )
        self.barrier: LogBarrier[Held] = LogBarrier(
            life.kafka, topics.subscriptions, life.tables, tail, self._release
        )
        self.ingress.through(self.barrier.enter)
        self.ingress.retaining = retention.writer
        self.delayed = DelayedMessages(
            SchedulerSetting(
                life.kafka, topics, life.member, life.session_timeout_ms, life.counters, life.partitioner
            ),
            life.partitions[topics.delayed],
            config.delayed_max,
            lambda is_stopping: RouteHeaders(views(is_stopping), life.fresh, retention.writer.read_header),
        )
        delaying = self.delayed.delaying
        self.exchanges = Exchanges(life.partitioner, life.marks, requests.send, delaying.place)
        self.ingress.confirmed = self.exchanges.confirmed
        self.admission = Admission(self.ingress, self.exchanges.begin, delaying, life.counters)
        self.router_view = RouterView(life.sources, life.tables)
        self.probing = Probing(
            topics.publishes, life.sources, life.node, life.appender, life.fresh,
            self.router_view, config.probe_interval, lambda: announce("ROUTED", {"node": life.node}),
        )  # fmt: skip
        retention.hurry = self.probing.hurry

    def _release(self, held: list[Held]) -> None:
        self.pulse.check()
        self.ingress.release(held)
