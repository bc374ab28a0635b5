"""The publishes that wait while a starting node loads their quota, because its `StartupAllowance` is spent.

They are unacknowledged meanwhile (I1). A client's later publishes queue behind them (I3); other clients go on (I10).
"""

import asyncio
from collections.abc import Callable

from coordinator.allowance import StartupAllowance
from sluicemq.contracts.link.port import InboundMessage, Result

_MAX_BYTES = 16 << 20  # a quarter of the default `MQTT_MAX_HELD_BYTES`, so that they pause no other client
_CHECK_SECONDS = 0.25
_NO_ROOM = Result("too many publishes already wait while this node loads the retained or delayed messages")


class QuotaWaits:
    """Runs in the event loop."""

    def __init__(self, resume: Callable[[list[InboundMessage]], None]) -> None:
        """`resume` gets a connection's messages once their wait is over."""
        self.connections: dict[str, list[InboundMessage]] = {}
        self._resume = resume
        self._bytes = 0
        self._loop = asyncio.get_running_loop()

    def begin(self, message: InboundMessage, allowance: StartupAllowance) -> None:
        """Hold or reject the first message of a connection."""
        self.add(message)
        if message.connection_id in self.connections:
            self._loop.call_later(_CHECK_SECONDS, self._check, message, allowance)

    def add(self, message: InboundMessage) -> None:
        """The same for a later one."""
        if self._bytes >= _MAX_BYTES:
            message.settle(_NO_ROOM)
            return
        self._bytes += message.record_bytes
        self.connections.setdefault(message.connection_id, []).append(message)

    def _check(self, first: InboundMessage, allowance: StartupAllowance) -> None:
        if allowance.is_loading and not first.is_withdrawn():
            self._loop.call_later(_CHECK_SECONDS, self._check, first, allowance)
            return
        messages = self.connections.pop(first.connection_id)
        self._bytes -= sum(message.record_bytes for message in messages)
        self._resume(messages)
