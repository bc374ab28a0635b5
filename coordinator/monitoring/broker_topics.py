"""Publishes `$SYS/broker/…` for the whole cluster.

Every coordinator follows the status reports, and the one with the lowest node id publishes. Two that disagree for a
moment publish the same values.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress

from contracts import state_record
from contracts.link.port import InboundMessage
from contracts.retained_view import RetainedView
from contracts.state_record import GatewayState, gateway_key
from contracts.wall_clock import epoch_ms
from coordinator.monitoring.broker_values import BrokerValues
from coordinator.monitoring.node_list import LiveNodes
from kafkaio.batches import Batch
from sluicemq.formats.errors import RecordError
from sluicemq.formats.system_topics import BROKER
from telemetry.node.event_loop import Periodic
from telemetry.node.system_topics import SystemPublisher
from telemetry.version import installed_version

_LONGEST_INTERVAL = 10.0  # seconds; Mosquitto's default
_FIRST_REPORTS = 8.0  # seconds that the first values wait for all nodes, which report every 5 s by default


class BrokerTopics(Periodic):
    """Publishes only values that differ from the retained ones, so an idle cluster sends just its uptime."""

    def __init__(
        self,
        node: str,
        interval: float,
        live_nodes: LiveNodes,
        retained: RetainedView,
        publish: Callable[[InboundMessage], None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """`interval` is that of the load averages, which keep changing for hours after any traffic."""
        super().__init__(min(interval, _LONGEST_INTERVAL), self.update)
        self._node, self._live_nodes, self._retained, self._clock = node, live_nodes, retained, clock
        self._publisher = SystemPublisher(node, publish, retain=True)
        self._version = installed_version()
        self._values = BrokerValues()
        self._reports: dict[bytes | None, bytes | None] = {}
        self._load_interval, self._loads_due_at = interval, 0.0
        self._waits_until: float | None = None
        self._has_begun = False

    def take(self, batch: Batch) -> None:
        """Apply records of `tbmq.sys.state`. They are decoded when needed, because most are superseded by then."""
        self._reports.update((record.key(), record.value()) for record in batch.records)
        if self.is_running and not self._has_begun:
            self.update()

    def update(self) -> None:
        """Compute the values, and publish them if that is this node's turn."""
        now = self._clock()
        keys = [gateway_key(node) for node in {self._node, *(self._live_nodes() or ())}]
        if not self._has_begun:
            self._waits_until = self._waits_until or now + _FIRST_REPORTS
            if now < self._waits_until and not all(key in self._reports for key in keys):
                return
            self._has_begun = True
        states = [state for key in keys if (state := self._running(key))]
        self._values.update(states, epoch_ms())
        publishers = (state.node for state in states if state.sessions is not None)
        if min(publishers, default=None) != self._node or self._publisher.unsettled_bytes:
            return
        values = self._values.current(self._version, len(self._retained))
        if now >= self._loads_due_at:
            self._loads_due_at = now + self._load_interval - self._interval / 2  # timers are not exact
            values |= self._values.loads()
        for name, value in values.items():
            topic, payload = f"{BROKER}/{name}", value.encode()
            if (held := self._retained.get(topic)) is None or held.payload != payload:
                self._publisher.publish(topic, payload)

    def _running(self, key: bytes) -> GatewayState | None:
        with suppress(RecordError):  # the administration reports malformed records
            if (value := self._reports.get(key)) is not None:
                state = state_record.decode(key, value)
                return state if isinstance(state, GatewayState) and not state.is_stopped else None
        return None
