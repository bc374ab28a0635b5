"""Mosquitto's `$SYS/broker/…` values, summed over the status reports of the running nodes. No I/O and no clock."""

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from math import exp

from sluicemq.contracts.state_record import EDGE, GatewayState
from sluicemq.telemetry.counters import dropped

_MINUTES = (1, 5, 15)
_TOTALS = {
    "bytes/received": "bytes_received",
    "bytes/sent": "bytes_sent",
    "messages/received": "publishes",
    "messages/sent": "deliveries",
    "publish/messages/received": "publishes",
    "publish/messages/sent": "deliveries",
    "publish/messages/dropped": "dropped",
}
_LOADS = {
    "bytes/received": "bytes_received",
    "bytes/sent": "bytes_sent",
    "messages/received": "publishes",
    "messages/sent": "deliveries",
    "publish/received": "publishes",
    "publish/sent": "deliveries",
    "publish/dropped": "dropped",
    "connections": "connects",
    "sockets": "connections",
}
"""Both map topics to counters."""
_COUNTERS = {*_TOTALS.values(), *_LOADS.values()}
_PEAK = "clients/maximum"


@dataclass
class Sums:
    """Of one report from each running node."""

    counters: dict[str, dict[str, int]] = field(default_factory=dict)
    """By node, those that a topic shows."""
    totals: Counter[str] = field(default_factory=Counter)
    increases: Counter[str] = field(default_factory=Counter)
    """Since the previous sums."""
    connections: int = 0
    peak_connections: int = 0
    subscriptions: int = 0
    sessions: int = 0
    starts_ms: list[int] = field(default_factory=list)
    """Of the coordinators."""

    def add(self, state: GatewayState, previous: Sums) -> None:
        """Add a node's latest report."""
        reported = {**state.counters, "dropped": dropped(state.counters)}
        counters = self.counters[state.node] = {name: reported.get(name, 0) for name in _COUNTERS}
        # Node by node, so that one that leaves or restarts does not hide the others' traffic.
        before = previous.counters.get(state.node, counters)
        for name, count in counters.items():
            self.totals[name] += count
            self.increases[name] += max(0, count - before[name])
        self.connections += state.connections
        self.peak_connections = max(self.peak_connections, state.peak_connections)
        self.subscriptions += state.subscriptions
        self.sessions += state.sessions or 0
        if state.role != EDGE:
            self.starts_ms.append(state.started_at_ms)


class BrokerValues:
    """Payloads by the topic's levels after `$SYS/broker/`."""

    def __init__(self) -> None:
        self.sums = Sums()
        """The latest."""
        self._at_ms = 0
        self._peak = 0
        self._averages = {(topic, minutes): 0.0 for topic in _LOADS for minutes in _MINUTES}

    def resume(self, published: Callable[[str], bytes]) -> None:
        """Continue with the peak and the averages that another coordinator has published."""
        with suppress(ValueError):  # it has published none
            self._peak = int(published(_PEAK))
            for topic, minutes in self._averages:
                self._averages[topic, minutes] = float(published(_load_name(topic, minutes)))

    def update(self, sums: Sums, now_ms: int) -> None:
        """Take the next sums."""
        elapsed = (now_ms - self._at_ms) / 60_000
        if self.sums.counters and elapsed > 0:
            for (topic, minutes), average in self._averages.items():
                rate = sums.increases[_LOADS[topic]] / elapsed
                self._averages[topic, minutes] = rate + (average - rate) * exp(-elapsed / minutes)
        self.sums = sums
        self._at_ms = now_ms
        self._peak = max(self._peak, sums.connections, sums.peak_connections)

    def current(self, version: str, retained_messages: int) -> dict[str, str]:
        """All but the load averages."""
        sums = self.sums
        connected = sums.connections
        started_at_ms = min(sums.starts_ms, default=self._at_ms)
        total = max(connected, sums.sessions)
        values = {
            "version": f"SluiceMQ version {version}",
            "uptime": f"{max(0, self._at_ms - started_at_ms) // 1_000} seconds",
            "clients/connected": connected,
            "clients/active": connected,
            "clients/disconnected": total - connected,
            "clients/inactive": total - connected,
            "clients/total": total,
            _PEAK: self._peak,
            "subscriptions/count": sums.subscriptions,
            "retained messages/count": retained_messages,
            **{topic: sums.totals[name] for topic, name in _TOTALS.items()},
        }
        return {topic: str(value) for topic, value in values.items()}

    def loads(self) -> dict[str, str]:
        """Exponential moving averages of the counts per minute."""
        return {_load_name(*key): f"{average:.2f}" for key, average in self._averages.items()}


def _load_name(topic: str, minutes: int) -> str:
    return f"load/{topic}/{minutes}min"
