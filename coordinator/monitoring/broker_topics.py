"""Publishes `$SYS/broker/…` for the whole cluster.

Every coordinator follows the status reports, but only the one with the lowest node id decodes and sums those of the
edges (I28). Two that disagree for a moment publish the same values.
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress

from coordinator.monitoring.broker_values import BrokerValues, Sums
from coordinator.monitoring.node_list import LiveNodes
from sluicemq.contracts import state_record
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.contracts.state_record import GatewayState, gateway_key
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.formats.system_topics import BROKER
from sluicemq.kafka_io.batches import Batch
from sluicemq.telemetry.node.event_loop import Periodic
from sluicemq.telemetry.node.system_topics import SystemPublisher
from sluicemq.telemetry.version import installed_version

_LONGEST_INTERVAL = 10.0  # seconds; Mosquitto's default
_FIRST_REPORTS = 8.0  # seconds that the first values wait for all nodes, which report every 5 s by default
_SLICE = 50  # reports that are summed in one iteration of the event loop, in about 3 ms


class BrokerTopics(Periodic):
    """Publishes only values that differ from the retained ones, so an idle cluster sends just its uptime."""

    def __init__(
        self,
        node: str,
        interval: float,
        live_nodes: LiveNodes,
        coordinators: LiveNodes,
        retained: RetainedView,
        publish: Callable[[InboundMessage], None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """`interval` is that of the load averages, which keep changing for hours after any traffic."""
        super().__init__(min(interval, _LONGEST_INTERVAL), self.update)
        self._node = node
        self._live_nodes = live_nodes
        self._retained = retained
        self._clock = clock
        self._coordinators = coordinators
        self._publisher = SystemPublisher(node, publish, retain=True)
        self._version = installed_version()
        self._values: BrokerValues | None = BrokerValues()
        """None while another coordinator publishes."""
        self._reports: dict[bytes | None, bytes | None] = {}
        self._load_interval = interval
        self._loads_due_at = 0.0
        self._waits_until: float | None = None
        self._has_begun = self._is_summing = False

    def take(self, batch: Batch) -> None:
        """Apply records of `tbmq.sys.state`. They are decoded when needed, because most are superseded by then."""
        self._reports.update((record.key(), record.value()) for record in batch.records)
        if self.is_running and not self._has_begun:
            self.update()

    def update(self) -> None:
        """Compute and publish the values, if that is this node's turn."""
        if not self._has_begun:
            self._begin_if_ready()
        if self._is_summing or not self._has_begun:
            return
        if self._publishing_node() != self._node:
            self._values = None
            return
        if self._values is None:
            self._values = BrokerValues()
            self._values.resume(self._published)
        self._sum(self._values, Sums(), self._nodes())

    def _nodes(self) -> list[str]:
        return list({self._node, *(self._live_nodes() or ())})

    def _begin_if_ready(self) -> None:
        now = self._clock()
        self._waits_until = self._waits_until or now + _FIRST_REPORTS
        has_all = all(gateway_key(node) in self._reports for node in self._nodes())
        self._has_begun = has_all or now >= self._waits_until

    def _publishing_node(self) -> str | None:
        for node in sorted({self._node, *(self._coordinators() or ())}):
            if self._running(node) is not None:
                return node
        return None

    def _sum(self, broker_values: BrokerValues, sums: Sums, nodes: list[str]) -> None:
        for state in filter(None, map(self._running, nodes[:_SLICE])):
            sums.add(state, broker_values.sums)
        self._is_summing = len(nodes) > _SLICE
        if self._is_summing:
            asyncio.get_running_loop().call_soon(self._sum, broker_values, sums, nodes[_SLICE:])
            return
        broker_values.update(sums, epoch_ms())
        if self.is_running and not self._publisher.unsettled_bytes:
            self._publish(broker_values)

    def _publish(self, broker_values: BrokerValues) -> None:
        now = self._clock()
        values = broker_values.current(self._version, len(self._retained))
        if now >= self._loads_due_at:
            self._loads_due_at = now + self._load_interval - self._interval / 2  # timers are not exact
            values |= broker_values.loads()
        for name, value in values.items():
            if self._published(name) != value.encode():
                self._publisher.publish(f"{BROKER}/{name}", value.encode())

    def _published(self, name: str) -> bytes:
        held = self._retained.get(f"{BROKER}/{name}")
        return b"" if held is None else held.payload

    def _running(self, node: str) -> GatewayState | None:
        key = gateway_key(node)
        with suppress(RecordError):  # the administration reports malformed records
            if (value := self._reports.get(key)) is not None:
                state = state_record.decode(key, value)
                return state if isinstance(state, GatewayState) and not state.is_stopped else None
        return None
