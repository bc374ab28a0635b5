"""Bounds the QoS 1 and 2 messages that all clean sessions of a node hold together (I24).

No log has a clean session's queue, so a session that does not fit ends, as when it exceeds its own limits. Receivers
share a message, which makes a running total costly. The queues are measured instead, whenever they may have grown much.
"""

import asyncio
import logging
from collections.abc import Iterable

from edge.gateway.connections.connection import Connection
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_OVERHEAD = 500  # bytes of a message's objects
_CHECKS = 8  # while as many bytes pass as the bound allows


class CleanQueues:
    """Above the bound, the clients that hold the most are disconnected."""

    def __init__(self, max_bytes: int, connections: Iterable[Connection], counters: Counters) -> None:
        self._max_bytes = max_bytes
        self._connections = connections
        self._counters = counters
        self._until_check = max_bytes // _CHECKS

    def count(self, message: OutgoingMessage) -> None:
        """A message is about to be delivered at QoS 1 or 2, to any number of clients."""
        self._until_check -= message.size + _OVERHEAD
        if self._until_check < 0:
            self._until_check = self._max_bytes // _CHECKS
            asyncio.get_running_loop().call_soon(self._check)

    def _check(self) -> None:
        holders = [
            connection
            for connection in self._connections
            if not connection.is_persistent
            and connection.core.state is State.CONNECTED
            and (connection.core.in_flight or connection.core.queued)
        ]
        kept: set[OutgoingMessage] = set()
        room = self._max_bytes
        for connection in sorted(holders, key=lambda holder: _size(_messages(holder))):
            further = _messages(connection) - kept
            if (size := _size(further)) <= room:
                kept |= further
                room -= size
                continue
            self._counters.disconnected_slow += 1
            log.warning(
                "Disconnecting client %r: the queues of this gateway's clean sessions are full, and its is among the"
                " longest. Use a persistent session, or raise SLUICEMQ_MAX_TOTAL_UNSENT_BYTES",
                connection.client_id[:200],
                extra={"client": connection.client_id},
            )
            connection.disconnect(ReasonCode.QUOTA_EXCEEDED)


def _messages(connection: Connection) -> set[OutgoingMessage]:
    return {delivery.message for delivery in connection.core.session.outbound.unfinished()}


def _size(messages: set[OutgoingMessage]) -> int:
    return sum(message.size for message in messages) + _OVERHEAD * len(messages)
