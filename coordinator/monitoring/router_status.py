"""Turns the results of probes into a health check, metrics and a part of the status record."""

import time

from prometheus_client import Histogram

from coordinator.publishing.prober import Prober
from coordinator.publishing.router_view import RouterView
from sluicemq.contracts.state_record import Latency, RouterSeen, percentile
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.health import Failure
from sluicemq.telemetry.node.counted import PREFIX
from sluicemq.telemetry.node.indicators import Indicators

UNRESPONSIVE_SECONDS = 15.0
"""Longer than a restarted router's first batch takes on a busy machine."""
_BUCKETS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)
"""Seconds: from an idle router to a restarted one."""


def router_indicators(counters: Counters, probing: Prober, view: RouterView) -> Indicators:
    """Start measuring the router."""
    latencies = Histogram(
        f"{PREFIX}router_probe_latency_seconds",
        "Time from sending a probe to the router's last answer.",
        buckets=_BUCKETS,
        registry=None,
    )
    probing.on_latency(latencies.observe)
    return Indicators(
        counters,
        dependencies={"router": lambda: router_failure(probing)},
        gauges={
            "router_unanswered_probes": lambda: view.outstanding,
            "router_backlog_records": lambda: view.backlog or 0,
        },
        status={"router": lambda: seen(view)},
        collectors=[latencies],
    )


def router_failure(probing: Prober) -> Failure | None:
    """Whether a probe has waited too long for the router."""
    seconds = probing.waiting_for or 0.0
    if not probing.has_answer:
        return Failure("the router has not answered a probe yet", time.time() - seconds)
    if seconds > UNRESPONSIVE_SECONDS:
        return Failure("the router answers no probes: accepted messages wait in Kafka", time.time() - seconds)
    return None


def seen(view: RouterView) -> RouterSeen:
    """The `router` field of the status record."""
    latency = None
    if recent_ms := [round(1_000 * seconds, 2) for seconds in view.latencies]:
        ascending = tuple(sorted(recent_ms))
        latency = Latency(
            recent_ms[-1], percentile(ascending, 0.5), percentile(ascending, 0.99), len(ascending)
        )
    return RouterSeen(view.generation, view.versions, latency, view.outstanding, view.backlog, view.routed)
