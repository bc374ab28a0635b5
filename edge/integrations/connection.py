"""One MQTT connection of the worker, with manual acknowledgements.

It never stops reading: the acknowledgements that free its memory arrive on the same socket as new messages.
"""

import asyncio
from collections.abc import Callable, Sequence

from edge.client_transport import ClientProtocol
from edge.integrations.errors import ConnectionEndedError, IntegrationError
from edge.mqtt.client import ClientConnection, ClientLimits
from edge.mqtt.events import (
    ConnAckReceived,
    ConnectionEnded,
    DeliveryCompleted,
    PublishReceived,
    SubAckReceived,
)
from edge.mqtt.packets import ConnAck, Connect, Publish, Subscription
from edge.mqtt.reason_codes import ReasonCode

ANSWER_SECONDS = 60.0
"""How long a broker that still answers pings may take for a CONNACK, a SUBACK or the next PUBACK."""
_LIMITS = ClientLimits(checks_receive_maximum=False)  # Mosquitto 2.0.11 exceeds it with a backlog


def reason_text(code: int) -> str:
    """A failure's reason code in words."""
    return f"{ReasonCode(code).name.replace('_', ' ').lower()} ({code:#04x})"


class Connection(ClientProtocol):
    """`Endpoint.connect` opens it. After using `core`, call `flush_soon`."""

    def __init__(self, name: str, packet: Connect, on_publish: Callable[[Connection, Publish], None]) -> None:
        super().__init__(ClientConnection(packet, _LIMITS))
        self.name = name
        self.is_bridge = packet.is_bridge
        self.accepted: asyncio.Future[ConnAck] = self._loop.create_future()
        self.ended: asyncio.Future[IntegrationError | None] = self._loop.create_future()
        """Its result is None after `close`."""
        self.on_completed: Callable[[DeliveryCompleted], None] = lambda _event: None
        self.on_writable: Callable[[], None] = lambda: None
        """Called before each write, to add publishes to it."""
        self.is_writable = True
        self.may_retain = True
        self._on_publish = on_publish
        self._will = packet.will
        self._keep_alive = packet.keep_alive
        self._subacks: dict[int, asyncio.Future[tuple[int, ...]]] = {}
        self._completed_at = self.heard_at
        self._is_flushing = False

    @property
    def is_subscribing(self) -> bool:
        """Whether a SUBSCRIBE is unanswered."""
        return bool(self._subacks)

    def raise_if_ended(self) -> None:
        """Raises `IntegrationError`."""
        if self.ended.done():
            raise self.ended.result() or IntegrationError(f"the connection to {self.name} is closed")

    async def answer[Result](self, future: asyncio.Future[Result]) -> Result:
        """Wait for the broker; raises `IntegrationError`."""
        await asyncio.wait((future, self.ended), timeout=ANSWER_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        if future.done():
            return future.result()
        unanswered = ConnectionEndedError(f"{self.name} did not answer", None)
        self.abort(unanswered)
        raise self.ended.result() or unanswered

    async def subscribe(self, subscriptions: Sequence[Subscription]) -> tuple[int, ...]:
        """The SUBACK's reason codes; raises `IntegrationError`."""
        suback: asyncio.Future[tuple[int, ...]] = self._loop.create_future()
        if not self.ended.done():
            self._subacks[self.core.subscribe(subscriptions)] = suback
            self.flush_soon()
        return await self.answer(suback)

    async def wait(self) -> None:
        """Return after `close`; raises `IntegrationError` if the connection ends otherwise."""
        if error := await asyncio.shield(self.ended):
            raise error

    def flush_soon(self) -> None:
        """Write everything of this event loop iteration at once."""
        if not self._is_flushing:
            self._is_flushing = True
            self._loop.call_soon(self._flush)

    def close(self) -> None:
        """Send the last acknowledgements and DISCONNECT, which discards the will, so that is published first."""
        if not self.ended.done():
            self.ended.set_result(None)
            if (will := self._will) is not None:
                self.core.publish(will.topic, will.payload, retain=will.retain and self.may_retain)
            self.core.disconnect()
            self._write()
            # The broker closes first: closing with unread input resets the connection, and can lose what was written.
            self._loop.call_later(self._keep_alive, self.drop)

    def abort(self, error: IntegrationError) -> None:
        """End the connection, and handle nothing more of what it has received."""
        if not self.ended.done():
            self.ended.set_result(error)
            self.drop()

    def data_received(self, data: bytes) -> None:
        """Handle the broker's packets, and answer them."""
        super().data_received(data)
        self.flush_soon()

    def pause_writing(self) -> None:
        """Keep further publishes out of the socket's buffer."""
        self.is_writable = False

    def resume_writing(self) -> None:
        """Undo `pause_writing`."""
        self.is_writable = True
        self.flush_soon()

    def _handle_events(self) -> None:
        for event in self.core.events_received():
            if self.ended.done():
                return
            if type(event) is PublishReceived:
                self._on_publish(self, event.packet)
            elif type(event) is DeliveryCompleted:
                self._completed_at = self.heard_at
                self.on_completed(event)
            elif type(event) is SubAckReceived:
                self._subacks.pop(event.packet.packet_id).set_result(event.packet.reason_codes)
            elif type(event) is ConnAckReceived:
                self._keep_alive = event.packet.properties.server_keep_alive or self._keep_alive
                self._loop.call_later(self._keep_alive / 2, self._watch)
                self.may_retain = event.packet.properties.retain_available != 0
                self.accepted.set_result(event.packet)
            elif type(event) is ConnectionEnded:
                self.abort(self._end_of(event.reason_code))

    def _end_of(self, code: int | None) -> ConnectionEndedError:
        what = "closed the connection" if self.accepted.done() else "did not accept the connection"
        return ConnectionEndedError(f"{self.name} {what}" + (f": {reason_text(code)}" if code else ""), code)

    def _watch(self) -> None:
        """Ping even while sending, because QoS 0 proves nothing about the link."""
        now = self._loop.time()
        if now - self.heard_at > 1.5 * self._keep_alive:
            self.abort(IntegrationError(f"{self.name} does not answer pings"))
        elif not self.core.in_flight:
            self._completed_at = now
        elif now - self._completed_at > ANSWER_SECONDS + self._keep_alive:
            self.abort(ConnectionEndedError(f"{self.name} does not acknowledge messages", None))
        if not self.ended.done():
            self.core.ping(now)
            self.flush_soon()
            self._loop.call_later(self._keep_alive / 2, self._watch)

    def _flush(self) -> None:
        self._is_flushing = False
        if not self.ended.done() and self.is_writable:
            self.on_writable()
        self._write()
