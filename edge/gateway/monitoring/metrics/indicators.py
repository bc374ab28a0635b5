"""The parts of a gateway by whose state one sees how it is."""

from __future__ import annotations

from collections.abc import Callable, Sized
from dataclasses import dataclass

from coordinator.publishing.probing import Probing
from edge.gateway.monitoring.metrics.readings import Readings
from edge.gateway.publish.ingress import Ingress
from kafkaio.appender import Appender
from telemetry.stall_watchdog import StallWatchdog


@dataclass(frozen=True)
class Indicators:
    """What readings are taken of."""

    appender: Appender
    ingress: Ingress
    probing: Probing
    pulse: StallWatchdog
    subscriptions: Sized
    retained: Sized
    fresh: Sized
    connections: Callable[[], int]

    def readings(self) -> Readings:
        """Take them; call it in the event loop."""
        return Readings(
            connections=self.connections(),
            subscriptions=len(self.subscriptions),
            retained_messages=len(self.retained),
            held_bytes=self.ingress.held_bytes,
            unacknowledged_records=self.appender.pending,
            fresh_routes=len(self.fresh),
            unanswered_probes=self.probing.outstanding,
            router_backlog=self.probing.backlog,
            loop_delay=self.pulse.delay,
        )
