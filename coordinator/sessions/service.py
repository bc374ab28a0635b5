"""Who may be in: this gateway's clients, and its part in deciding for all of the cluster."""

from __future__ import annotations

from coordinator.sessions.owner import Owner
from coordinator.sessions.transactions import Transactions
from coordinator.shares.dispatcher import Dispatcher, DispatcherSetting
from coordinator.shares.releases import Releases
from coordinator.subscriptions.route_headers import RouteHeaders
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.pipeline import DeliveryPipeline
from edge.gateway.publish.admission import will_refusal
from edge.gateway.publish.pipeline import PublishPipeline, Views
from edge.gateway.sessions.changes import Changes
from edge.gateway.sessions.clients import Clients, Surroundings
from edge.gateway.sessions.requests import Requests
from edge.gateway.sessions.will_publishing import WillPublishing
from edge.gateway.subscriptions.retained.service import Retention
from telemetry.stall_watchdog import StallWatchdog


class ClusterPart:
    """Clients here, and what this gateway owns: sessions, and the dispatch of share groups."""

    def __init__(
        self,
        life: EdgeContext,
        way_in: PublishPipeline,
        delivery: DeliveryPipeline,
        retention: Retention,
        requests: Requests,
        views: Views,
    ) -> None:
        config, kept, open_backlogs = life.config, delivery.kept, delivery.open_backlogs
        wills = WillPublishing(requests.send, way_in.ingress.submit, lambda: self.pulse.check())
        around = Surroundings(
            requests.send,
            wills.publish,
            kept.leave,
            kept.detach,
            kept.resume,
            will_refusal,
            Changes(life.topics.command_answers, life.appender, delivery.subscribing).change,
        )
        self.clients = Clients(
            life.me,
            life.counters,
            around,
            persistence=delivery.persistence is not None,
            types=config.client_types,
            longest=config.longest_sessions,
        )
        # Who misses heartbeats, which go out twice a second, for the session timeout is lost a second after that.
        self.pulse = StallWatchdog(max(config.session_timeout - 0.5, 2.0), self.clients.give_up)
        self.releases = Releases(open_backlogs()) if open_backlogs else None
        self.fresh_headers = RouteHeaders(
            views(lambda: self.owner.worker.stopping.is_set()), life.fresh, retention.writer.read_header
        )
        returned = self.releases.returned if self.releases else None
        self.owner: Owner = Owner(
            life.kafka,
            life.topics,
            life.me,
            life.session_timeout_ms,
            round(config.app_removal_delay * 1_000),
            Transactions(
                life.kafka, life.topics, life.partitioner, life.destinations, returned, self.fresh_headers
            ),
            config.quotas,
        )
        liveness = self.owner.liveness
        self.dispatcher = Dispatcher(
            DispatcherSetting(
                life.kafka,
                life.topics,
                life.member,
                life.session_timeout_ms,
                open_backlogs() if open_backlogs else None,
                lambda: liveness.living,
                liveness.look_soon,
                life.counters,
                config.strategies,
                life.destinations,
            ),
            views,
        )
