"""Publishes to a broker in order, over as many connections as it takes.

It never uses QoS 2. A restarted worker has forgotten its packet ids, so the broker could take a new message for a
repeat, and discard it.
"""

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import cast

from edge.integrations.connection import Connection, reason_text
from edge.integrations.errors import ConnectionEndedError, IntegrationError
from edge.integrations.policy import RefusalPolicy
from edge.integrations.receiver import WINDOW
from edge.integrations.refusals import Refusal, Scope, scope_of_disconnect, scope_of_puback
from edge.integrations.retry_queue import Queued, RetryQueue
from edge.mqtt.events import DeliveryCompleted, DeliveryOutcome
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.reason_codes import FAILURE
from edge.pacing import Pace

EXPIRED = "its Message Expiry Interval has ended"


@dataclass(slots=True, eq=False)
class Publication(Queued):
    """A message to send. Its topic must be valid."""

    payload: bytes = b""
    retain: bool = False
    properties: Properties = NO_PROPERTIES
    expires_at: float | None = None


class Sender:
    """A queue for one broker, which the receivers of its messages keep bounded.

    A connection's window begins at one message, and grows with each acknowledgement. So a message on which the broker
    closes the connection, as MQTT 3 must, soon becomes the only one in flight.
    """

    def __init__(
        self, policy: RefusalPolicy, max_in_flight: int = WINDOW, max_rate: float | None = None
    ) -> None:
        self._policy = policy
        self._max_in_flight = max_in_flight
        self._pace = Pace(max_rate, 0.0) if max_rate else None
        self._queue = RetryQueue[Publication](policy)
        self._in_flight: dict[Publication, None] = {}
        self._connection: Connection | None = None
        self._on_sent: Callable[[Publication], None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._answers = 0
        self._is_alone = False
        self._qos_0_attempt = 0
        """The latest, until a later message is answered."""

    def send(self, publication: Publication) -> None:
        """Queue a message."""
        self._queue.add(publication)
        if self._connection:
            self._connection.flush_soon()

    def attach(self, connection: Connection, on_sent: Callable[[Publication], None] | None = None) -> None:
        """Send on this connection, beginning with what the previous one left unacknowledged."""
        self._connection = connection
        self._on_sent = on_sent
        self._answers = self._qos_0_attempt = 0
        self._queue.put_back(self._in_flight, None, _now())
        self._in_flight.clear()
        connection.on_writable = partial(self._fill, connection)
        connection.on_completed = partial(self._completed, connection)
        connection.flush_soon()

    def explain(self, connection: Connection, error: ConnectionEndedError) -> None:
        """Consider whether a message has caused the end of a connection. Only one that was sent alone is blamed."""
        scope = scope_of_disconnect(error.reason_code)
        if connection is not self._connection or scope is Scope.TARGET:
            return
        if self._in_flight or self._qos_0_attempt:
            error.may_be_refusal = True
        if len(self._in_flight) == 1 and not self._qos_0_attempt and not connection.is_subscribing:
            suspect, _ = self._in_flight.popitem()
            self._queue.refused(suspect, Refusal(scope, str(error), ends_connection=True), _now())

    def _fill(self, connection: Connection) -> None:
        queue = self._queue
        in_flight = self._in_flight
        now = _now()
        window = min(self._max_in_flight, 1 + self._answers)
        while len(in_flight) < window and connection.core.has_room and not (in_flight and self._is_alone):
            if (publication := queue.peek(now, is_idle=not in_flight)) is None:
                if not in_flight:
                    self._fill_at(connection, queue.retry_at(now))
                return
            refusal = self._policy.last_refusal(publication.topic)
            if refusal and self._policy.refuses_unsent(publication.topic, now):
                queue.refused(queue.take(now), Refusal(Scope.MESSAGE, f"{refusal.text} on this topic"), now)
                continue
            goes_alone = refusal is not None and refusal.ends_connection
            if goes_alone and in_flight:
                return
            if self._pace and (seconds := self._pace.wait(now)):
                self._fill_at(connection, now + seconds)
                return
            self._is_alone = goes_alone
            self._publish(connection, queue.take(now), now)

    def _publish(self, connection: Connection, publication: Publication, now: float) -> None:
        message = OutgoingMessage(
            publication.topic,
            publication.payload,
            publication.properties,
            publication.expires_at,
            publication,
        )
        retain = publication.retain and connection.may_retain
        outcome = connection.core.deliver(
            message, publication.qos, retain, (), publication.expires_at and time.monotonic()
        )
        if outcome is not DeliveryOutcome.SENT:
            is_expired = outcome is DeliveryOutcome.DROPPED_EXPIRED
            text = EXPIRED if is_expired else f"it is too large for {connection.name}"
            self._queue.refused(publication, Refusal(Scope.MESSAGE, text), now)
            return
        if self._on_sent:
            self._on_sent(publication)
        if publication.qos:
            self._in_flight[publication] = None
        else:
            self._qos_0_attempt = publication.attempt
            publication.done(None)

    def _fill_at(self, connection: Connection, at: float | None) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer = None if at is None else asyncio.get_running_loop().call_at(at, connection.flush_soon)

    def _completed(self, connection: Connection, event: DeliveryCompleted) -> None:
        publication = cast(Publication, event.message.tag)
        code = event.reason_code
        refusal = None
        if code >= FAILURE:
            refusal = Refusal(scope_of_puback(code), f"{connection.name} answered {reason_text(code)}")
            if refusal.scope is Scope.TARGET:
                connection.abort(IntegrationError(refusal.text))  # the later messages are repeated after it
                return
        self._answers += 1
        del self._in_flight[publication]
        if publication.attempt > self._qos_0_attempt:
            self._qos_0_attempt = 0
        if refusal:
            self._queue.refused(publication, refusal, connection.heard_at)
        else:
            self._queue.accepted(publication, connection.heard_at)


def _now() -> float:
    return asyncio.get_running_loop().time()
