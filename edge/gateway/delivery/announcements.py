"""Tells a session's owner which messages of share groups are about to be sent at QoS 2.

Such a message must never go to a second member [MQTT-4.8.2-5], and a lost node cannot say what it has sent. So it says
that beforehand, in a write that its loss fences. Whatever it has not announced returns to the group.

An announcement replaces the one before. It lists no more messages than the client's window can take at once.
"""

from collections import deque
from functools import partial
from itertools import islice

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.matching.local import FindSubscriptions
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.application_progress import covers, from_offset, with_offsets
from sluicemq.contracts.link.port import FENCED, Result
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.session_event import MOST_ANNOUNCED, SharesAnnounced
from sluicemq.contracts.shared_record import is_qos_2


class Announcements:
    """For one connection."""

    def __init__(self, connection: Connection, events: SessionEvents, find: FindSubscriptions) -> None:
        self._connection = connection
        self._events = events
        self._find = find
        self._ranges = connection.handle.announced if connection.handle else ()
        """What the owner has, from this connection or an earlier one."""
        self._is_writing = False

    def has(self, message: Message) -> bool:
        """Whether a share group's message is announced. It is then sent at QoS 2, whatever has changed since."""
        return is_qos_2(message.headers) and covers(self._ranges, message.offset)

    def is_due(self, message: Message) -> bool:
        """Whether a message has to wait for its announcement."""
        if not (message.is_shared and is_qos_2(message.headers)) or covers(self._ranges, message.offset):
            return False
        return any(subscription.qos == 2 for subscription in self._find(None, message.filter).values())

    def announce(self, unsent: deque[Message]) -> None:
        """Announce a feed's next messages, if the first one waits for that. The feed is pumped afterwards."""
        connection = self._connection
        if (
            self._is_writing
            or connection.core.queued
            or connection.is_congested
            or not self.is_due(unsent[0])
        ):
            return
        outbound = connection.core.session.outbound
        # A message that has its PUBREC is no longer at risk, so its successor is announced while it completes.
        at_risk = sum(not delivery.is_received for delivery in outbound.unfinished())
        room = min(outbound.window, MOST_ANNOUNCED) - at_risk
        if room <= 0:
            return
        offsets = [message.offset for message in islice(unsent, room) if self.is_due(message)]
        for delivery in outbound.unfinished():
            offset = delivery.message.tag
            # Until its PUBREL, the log may not show that the client has the message.
            if isinstance(offset, int) and not delivery.is_released and covers(self._ranges, offset):
                offsets.append(offset)
        ranges = with_offsets(from_offset(self._ranges, unsent[0].offset), offsets)
        self._is_writing = True
        event = SharesAnnounced(connection.id, ranges)
        self._events.send(connection.client_id, event, partial(self._written, ranges))

    def _written(self, ranges: tuple[int, ...], result: Result) -> None:
        if result.error is None:
            self._ranges = ranges
            self._is_writing = False
            if self._connection.feed is not None:
                self._connection.feed.pump()
        elif result != FENCED:  # a fenced connection is about to end anyway
            self._connection.disconnect_soon(ReasonCode.UNSPECIFIED_ERROR)
