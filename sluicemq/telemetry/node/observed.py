"""Serves a node's `/metrics` and `/health`, from before it starts until it has stopped."""

import time

from sluicemq.contracts.state_record import COORDINATOR, EDGE
from sluicemq.telemetry.addresses import Address, http_url
from sluicemq.telemetry.announcements import announce
from sluicemq.telemetry.health import Failure, Health
from sluicemq.telemetry.node.collector import NodeCollector
from sluicemq.telemetry.node.event_loop import LoopMonitor
from sluicemq.telemetry.node.indicators import Indicators
from sluicemq.telemetry.registry import process_registry
from sluicemq.telemetry.server import TelemetryServer

OBSERVED = "OBSERVED"
"""Begins the line on standard output that gives the HTTP address."""


class Observed:
    """Call `open`, `watch`, `started` and `close`, in that order, in the node's event loop."""

    def __init__(self, node: str, role: str, address: Address | None) -> None:
        """`role` is as in `GatewayState`; without an `address` nothing is served."""
        self._node = node
        self._address = address
        self.registry = process_registry(COORDINATOR if role == COORDINATOR else "gateway", node=node)
        self.live = Health()
        self.ready = Health()
        activity = (
            "waiting for a coordinator" if role == EDGE else "loading subscriptions and joining the cluster"
        )
        self._starting: Failure | None = Failure(f"starting: {activity}", time.time())
        self.ready.add("started", lambda: self._starting)
        self._event_loop = LoopMonitor()
        self._server: TelemetryServer | None = None

    def open(self) -> None:
        """Start serving. Raises `OSError`, with the address in `filename`."""
        if self._address is not None:
            self._server = TelemetryServer(self._address, self.registry, self.live, self.ready)
            announce(OBSERVED, {"node": self._node, "http": http_url(self._server.address)})

    def watch(self, indicators: Indicators) -> None:
        """Add the node's metrics and checks."""
        self._event_loop.start()
        self.live.add("event_loop", self._event_loop.failure)
        for name, check in {**indicators.components, **indicators.dependencies}.items():
            self.ready.add(name, check)
        gauges = {**indicators.gauges, "event_loop_delay_seconds": lambda: self._event_loop.delay}
        for collector in (*indicators.collectors, NodeCollector(indicators.counters, gauges)):
            self.registry.register(collector)

    def started(self) -> None:
        """Pass the `started` check."""
        self._starting = None

    def close(self) -> None:
        """Stop serving."""
        self._event_loop.stop()
        if self._server is not None:
            self._server.close()
