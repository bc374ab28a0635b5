"""Publishes to a broker in order, over as many connections as it takes.

It never uses QoS 2. A restarted worker has forgotten its packet ids, so the broker could take a new message for a
repeat, and discard it.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import cast

from edge.integrations.connection import Connection, reason_text
from edge.integrations.errors import ConnectionEndedError, IntegrationError
from edge.integrations.receiver import WINDOW
from edge.mqtt.events import DeliveryCompleted, DeliveryOutcome
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.reason_codes import FAILURE, ReasonCode

EXPIRED = "its Message Expiry Interval has ended"
_INVALID = (
    ReasonCode.MALFORMED_PACKET,
    ReasonCode.TOPIC_NAME_INVALID,
    ReasonCode.PACKET_TOO_LARGE,
    ReasonCode.PAYLOAD_FORMAT_INVALID,
)
"""The reasons that lie in the message. Others, such as a quota, can pass."""


@dataclass(slots=True, eq=False)
class Publication:
    """A message to send. Its topic must be valid."""

    topic: str
    payload: bytes
    done: Callable[[str | None], None]
    """Called once: with None if the broker has it, otherwise with why it never will."""
    qos: int = 1
    retain: bool = False
    properties: Properties = NO_PROPERTIES
    expires_at: float | None = None
    disconnects: int = 0
    """How often the broker has closed the connection when this was its first message."""


class Sender:
    """A queue for one broker, which the receivers of its messages keep bounded.

    A connection's window begins at one message, and grows with each acknowledgement. So a message on which the broker
    closes the connection, as MQTT 3 must, soon becomes the only one in flight.
    """

    def __init__(self, max_in_flight: int = WINDOW, max_disconnects: int | None = None) -> None:
        self._max_in_flight, self._max_disconnects = max_in_flight, max_disconnects
        self._waiting: deque[Publication] = deque()
        self._in_flight: dict[Publication, None] = {}
        self._connection: Connection | None = None
        self._on_sent: Callable[[Publication], None] | None = None
        self.answers = 0
        """The PUBACKs of the latest connection."""

    def send(self, publication: Publication) -> None:
        """Queue a message."""
        self._waiting.append(publication)
        if self._connection:
            self._connection.flush_soon()

    def attach(self, connection: Connection, on_sent: Callable[[Publication], None] | None = None) -> None:
        """Send on this connection, beginning with what the previous one left unacknowledged."""
        self._connection, self._on_sent, self.answers = connection, on_sent, 0
        self._waiting.extendleft(reversed(self._in_flight))
        self._in_flight.clear()
        connection.on_writable = partial(self._fill, connection)
        connection.on_completed = partial(self._completed, connection)
        connection.flush_soon()

    def explain(self, error: ConnectionEndedError) -> IntegrationError:
        """Give up a message that has evidently caused the end of the connection. Returns the error to show."""
        if self.answers or not self._in_flight:
            return error
        [suspect] = self._in_flight
        suspect.disconnects += 1
        if error.reason_code in _INVALID or suspect.disconnects == self._max_disconnects:
            self._in_flight.clear()
            suspect.done(str(error))
        elif suspect.disconnects > 1 and self._max_disconnects is None:
            return IntegrationError(
                f"{error} again on a message to {suspect.topic[:200]!r}: if it never accepts that message, set "
                "max_disconnects"
            )
        return error

    def _fill(self, connection: Connection) -> None:
        core, waiting, in_flight, now = connection.core, self._waiting, self._in_flight, time.monotonic()
        window = min(self._max_in_flight, 1 + self.answers)
        may_retain = connection.accepted.result().properties.retain_available != 0
        while waiting and len(in_flight) < window and core.has_room:
            one = waiting.popleft()
            message = OutgoingMessage(one.topic, one.payload, one.properties, one.expires_at, one)
            outcome = core.deliver(message, one.qos, one.retain and may_retain, (), now)
            if outcome is not DeliveryOutcome.SENT:
                is_expired = outcome is DeliveryOutcome.DROPPED_EXPIRED
                one.done(EXPIRED if is_expired else f"it is too large for {connection.name}")
                continue
            if self._on_sent:
                self._on_sent(one)
            if one.qos:
                in_flight[one] = None
            else:
                one.done(None)

    def _completed(self, connection: Connection, event: DeliveryCompleted) -> None:
        one, code, rejection = cast(Publication, event.message.tag), event.reason_code, None
        if code >= FAILURE:
            rejection = f"{connection.name} answered {reason_text(code)}"
            if code not in (*_INVALID, ReasonCode.NOT_AUTHORIZED):
                connection.abort(IntegrationError(rejection))  # the later messages are repeated after it
                return
        self.answers += 1
        del self._in_flight[one]
        one.done(rejection)
