"""Collects a node's counters and gauges for Prometheus."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from contextlib import suppress

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.node.counted import PREFIX, families

_TIMEOUT = 2.0  # seconds; a busier event loop is reported with its previous values

GAUGES = {
    "connections": "Connected clients.",
    "connects_waiting": "Clients that wait for their turn to connect, including some that have left.",
    "connect_longest_wait_seconds": "How long the oldest of them has waited.",
    "connects_in_progress": "Connects between their turn and their first SUBACK.",
    "connect_limit": "How many connects may be in progress; the node adjusts it.",
    "subscriptions": "Subscriptions of connected clients.",
    "retained_messages": "Topics with a retained message; the same on all coordinators.",
    "retained_quota_ratio": "The used part of the fuller quota of retained messages.",
    "delayed_quota_ratio": "The used part of the fuller quota of delayed messages.",
    "session_quota_ratio": "The used part of the fuller quota of sessions; an estimate below 0.1.",
    "subscription_quota_ratio": "The used part of the fullest subscription quota of any client; 0 below 0.8.",
    "publishes_held_bytes": "Bytes of publishes waiting for Kafka.",
    "kafka_unacknowledged_records": "Records that Kafka has not acknowledged yet.",
    "kafka_round_trip_seconds": "How long Kafka takes to answer: the median of the latest five answers.",
    "spool_messages": "Spooled messages that the cluster does not have yet.",
    "spool_bytes": "Bytes of the spooled messages.",
    "spool_limit_bytes": "The spool's size limit.",
    "spool_oldest_age_seconds": "How long the oldest spooled message has waited.",
    "fresh_routes": "Pending routes: newer than the router's table, so publishes carry them.",
    "router_unanswered_probes": "Probes that the router has not answered yet.",
    "router_backlog_records": "Records before this node's newest probe that the router has not passed.",
    "event_loop_delay_seconds": "The latest delay of the event loop.",
    "link_up": "1 while a spooling edge is online, 0 while it only accepts publishes.",
    "remote_edges": "Remote edges that this coordinator serves.",
}
"""Help texts by name. A process has the gauges of its roles."""


class NodeCollector(Collector):
    """Reads the gauges in the event loop that created it, which owns what they measure."""

    def __init__(self, counters: Counters, gauges: Mapping[str, Callable[[], float]]) -> None:
        self._loop = asyncio.get_running_loop()
        self._counters = counters
        self._gauges = gauges
        self._values: dict[str, float] = {}

    def collect(self) -> Iterable[Metric]:
        """See `Collector`; runs in the HTTP server's threads."""
        yield from families(self._counters)
        future = Future[dict[str, float]]()
        with suppress(RuntimeError, TimeoutError):  # the loop has ended, or is busy
            self._loop.call_soon_threadsafe(self._read, future)
            self._values = future.result(_TIMEOUT)
        for name, value in self._values.items():
            yield GaugeMetricFamily(PREFIX + name, GAUGES[name], value=value)

    def describe(self) -> Iterable[Metric]:
        """Nothing, so that registering does not collect."""
        return []

    def _read(self, future: Future[dict[str, float]]) -> None:
        future.set_result({name: read() for name, read in self._gauges.items()})
