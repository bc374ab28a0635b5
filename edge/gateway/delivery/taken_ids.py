"""Decides what happens when a persistent session's next message needs a packet id that is still in flight.

An id follows from its message's offset, so that any node resends under the same one (I5). It recurs after 65,535
offsets. Usually the earlier message is then about to be acknowledged, and the later one waits for that. But a client
can forget an acknowledgement for good, as when its handler raises.

Between two messages at QoS 1, the later one then takes any free id. If it is resent, it gets its own id again, which
does no harm at that QoS. An exchange at QoS 2 must keep its id, so the connection is ended instead. The client's next
connection gets the forgotten message again.
"""

import asyncio
import logging

from edge.gateway.connections.connection import Connection
from edge.mqtt.inflight import Delivery
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_OVERTAKEN_PATIENCE, _PATIENCE = 10.0, 60.0
"""Seconds without any acknowledgement after which one counts as forgotten, if a later one has arrived or not."""


class TakenIds:
    """For one connection."""

    def __init__(self, connection: Connection, counters: Counters) -> None:
        self._connection = connection
        self._counters = counters
        self._timer: asyncio.TimerHandle | None = None
        self._awaited: tuple[int, int] | None = None
        self._overdue: Delivery | None = None

    def may_pass(self, holder: Delivery, *, is_overtaken: bool, needs_own_id: bool) -> bool:
        """Whether the next message may be sent under another id. If not, its feed is pumped when that may change.

        Args:
            holder: The delivery that has the message's id.
            is_overtaken: Whether the client has acknowledged a later delivery than that.
            needs_own_id: Whether the next message may be sent at QoS 2.
        """
        is_overdue = holder is self._overdue
        if holder.qos == 1 and not needs_own_id and (is_overtaken or is_overdue):
            return True
        if is_overdue:
            self._disconnect(holder)
        else:
            self._wait_for(holder, _OVERTAKEN_PATIENCE if is_overtaken else _PATIENCE)
        return False

    def _wait_for(self, holder: Delivery, seconds: float) -> None:
        """The time starts anew after each acknowledgement, but not for each message that joins the queue."""
        awaited = id(holder), self._connection.core.in_flight
        if awaited == self._awaited:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._awaited = awaited
        self._timer = asyncio.get_running_loop().call_later(seconds, self._give_up_on, holder)

    def _give_up_on(self, holder: Delivery) -> None:
        self._overdue = holder
        self._awaited = None
        if (feed := self._connection.feed) is not None:
            feed.pump()

    def _disconnect(self, holder: Delivery) -> None:
        self._overdue = None
        client_id = self._connection.client_id
        self._counters.deliveries_stalled += 1
        log.warning(
            "Disconnecting client %r: it has not acknowledged packet id %d, which its next message needs."
            " It gets that message again when it reconnects",
            client_id[:200],
            holder.packet_id,
            extra={"client": client_id},
        )
        self._connection.disconnect_soon(ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR)
