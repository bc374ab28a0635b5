"""An MQTT client for the demo and the benches: a thin asyncio wrapper around the sans-I/O core."""

import asyncio
from collections.abc import Callable
from typing import Any, cast

from edge.client_transport import ClientProtocol
from edge.mqtt.client import ClientConnection, ClientLimits
from edge.mqtt.errors import LocalProtocolError
from edge.mqtt.events import (
    ConnAckReceived,
    ConnectionEnded,
    DeliveryCompleted,
    DeliveryOutcome,
    PingRespReceived,
    PublishReceived,
    SubAckReceived,
    UnsubAckReceived,
)
from edge.mqtt.inflight import Session
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import ConnAck, Connect, Publish, Subscription
from edge.mqtt.properties import NO_PROPERTIES, Properties
from sluicemq.contracts.admin_error import AdminError

OnMessage = Callable[[Publish], None]

_LIMITS = ClientLimits(confirms_at_once=True)


class ConnectionLostError(AdminError):
    """The gateway rejected or closed the connection."""


def new_session() -> Session:
    """Create the empty client-side state of a persistent session."""
    return Session(_LIMITS.maximum_queued, _LIMITS.maximum_queued_bytes)


class Client(ClientProtocol):
    """An MQTT client; create one with `connect`. It acknowledges messages on receipt and passes them to `on_message`.

    With a session, unacknowledged publishes survive a lost connection: the session's next connection resends them,
    and their futures complete on acknowledgement.
    """

    def __init__(self, connect: Connect, on_message: OnMessage, session: Session | None = None) -> None:
        super().__init__(
            ClientConnection(connect, _LIMITS, session=session, now=asyncio.get_running_loop().time())
        )
        self._is_persistent = session is not None
        self._ignores_input = False
        self._on_message = on_message
        self._timer: asyncio.TimerHandle | None = None
        self._waiting: dict[int, asyncio.Future[tuple[int, ...]]] = {}
        self._published: set[asyncio.Future[int]] = set()
        self._pings: list[asyncio.Future[None]] = []
        self._name = connect.client_id
        self.connected: asyncio.Future[ConnAck] = self._loop.create_future()
        """Completes when the gateway accepts the connection."""
        self.ended: asyncio.Future[int | None] = self._loop.create_future()
        """Completes when the connection closes, with the reason code if there is one."""

    @classmethod
    async def connect(
        cls,
        host: str,
        port: int,
        packet: Connect,
        on_message: OnMessage = lambda _message: None,
        session: Session | None = None,
    ) -> Client:
        """Connect and wait for the CONNACK. Cancellation closes the connection.

        Raises:
            ConnectionLostError: The gateway rejected the client.
            OSError: The gateway is unreachable.
        """
        loop = asyncio.get_running_loop()
        _, client = await loop.create_connection(lambda: cls(packet, on_message, session), host, port)
        try:
            await client.connected
        except asyncio.CancelledError:
            client.drop()
            raise
        return client

    @property
    def session(self) -> Session:
        """The in-flight state, to pass to the session's next connection."""
        return self.core.session

    async def subscribe(
        self, *subscriptions: Subscription, properties: Properties = NO_PROPERTIES
    ) -> tuple[int, ...]:
        """Subscribe, and wait for the SUBACK's reason codes.

        Raises:
            ConnectionLostError: The connection is closed.
        """
        return await self._request(lambda: self.core.subscribe(subscriptions, properties))

    async def unsubscribe(self, *filters: str) -> tuple[int, ...]:
        """Unsubscribe, and wait for the UNSUBACK's reason codes.

        Raises:
            ConnectionLostError: The connection is closed.
        """
        return await self._request(lambda: self.core.unsubscribe(filters))

    async def _request(self, send: Callable[[], int]) -> tuple[int, ...]:
        try:
            packet_id = send()
        except LocalProtocolError as error:  # the connection closed after the caller checked
            raise ConnectionLostError(f"{self._name} could not send the request: {error}.") from None
        return await self._await_ack(packet_id)

    def publish(
        self,
        topic: str,
        payload: bytes = b"",
        qos: int = 0,
        retain: bool = False,
        properties: Properties = NO_PROPERTIES,
    ) -> asyncio.Future[int]:
        """Publish a message. The future has the acknowledgement's reason code; at QoS 0 it completes at once with 0.

        Raises:
            ConnectionLostError: The connection is closed, or the message is too large for the gateway.
        """
        done: asyncio.Future[int] = self._loop.create_future()
        outcome = self.core.deliver(OutgoingMessage(topic, payload, properties, tag=done), qos, retain)
        if outcome not in (DeliveryOutcome.SENT, DeliveryOutcome.QUEUED):
            raise ConnectionLostError(f"{self._name} could not publish on {topic} ({outcome.value}).")
        if qos:
            self._published.add(done)
        else:
            done.set_result(0)
        self._flush()
        return done

    async def ping(self) -> None:
        """Send PINGREQ, and wait for a PINGRESP."""
        pong: asyncio.Future[None] = self._loop.create_future()
        self._pings.append(pong)
        self.core.ping(self._loop.time())
        self._flush()
        await pong

    async def disconnect(self) -> None:
        """Send DISCONNECT and wait for the connection to close."""
        self.core.disconnect()
        self._handle_events()
        await self.ended

    def ignore(self) -> None:
        """Discard all further input to simulate a network failure. A close is still detected."""
        self._ignores_input = True

    def pause_reading(self) -> None:
        """Read nothing more from the socket until `resume_reading`."""
        if self._transport:
            self._transport.pause_reading()

    def resume_reading(self) -> None:
        """Resume reading from the socket."""
        if self._transport:
            self._transport.resume_reading()

    # asyncio.Protocol callbacks

    def data_received(self, data: bytes) -> None:
        """Handle the gateway's packets, unless they are ignored."""
        if not self._ignores_input:
            super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        """Complete `ended`."""
        super().connection_lost(exc)
        if self._timer:
            self._timer.cancel()
        if not self.ended.done():
            self.ended.set_result(None)

    async def _await_ack(self, packet_id: int) -> tuple[int, ...]:
        answer: asyncio.Future[tuple[int, ...]] = self._loop.create_future()
        self._waiting[packet_id] = answer
        self._flush()
        return await answer

    def _handle_events(self) -> None:
        for event in self.core.events_received():
            handle = _HANDLERS.get(type(event))
            if handle:
                handle(self, event)
        self._flush()

    def _flush(self) -> None:
        if self._transport is None:
            return
        self._write()
        if self.core.close_wanted and not self._transport.is_closing():
            self._transport.close()  # once: asyncio's TLS transport fails after a second close

    def _watch_deadline(self) -> None:
        now = self._loop.time()
        self.core.handle_timeout(now)
        self._handle_events()
        deadline = self.core.deadline()
        if deadline is not None and self._transport is not None:
            self._timer = self._loop.call_at(max(deadline, now + 0.1), self._watch_deadline)

    def _on_connack(self, event: ConnAckReceived) -> None:
        if not self.connected.done():  # the waiter may have been cancelled
            self.connected.set_result(event.packet)
        self._watch_deadline()

    def _on_publish(self, event: PublishReceived) -> None:
        self._on_message(event.packet)

    def _on_suback(self, event: SubAckReceived | UnsubAckReceived) -> None:
        answer = self._waiting.pop(event.packet.packet_id)
        if not answer.done():  # the waiter may have been cancelled
            answer.set_result(tuple(event.packet.reason_codes))

    def _on_completed(self, event: DeliveryCompleted) -> None:
        done = cast("asyncio.Future[int]", event.message.tag)
        self._published.discard(done)
        if not done.done():
            done.set_result(event.reason_code)

    def _on_pingresp(self, _event: PingRespReceived) -> None:
        for pong in self._pings:
            if not pong.done():
                pong.set_result(None)
        self._pings.clear()

    def _on_ended(self, event: ConnectionEnded) -> None:
        reason = "" if event.reason_code is None else f" (reason {event.reason_code:#04x})"
        waiting: list[asyncio.Future[Any]] = [*self._waiting.values(), *self._pings]
        if not self._is_persistent:
            waiting += self._published
        if not self.connected.done():
            waiting.append(self.connected)
        for future in waiting:
            if not future.done():
                future.set_exception(
                    ConnectionLostError(f"The gateway ended {self._name}'s connection{reason}.")
                )
                future.exception()  # Mark it as retrieved: callers need not await every future.
        if not self.ended.done():
            self.ended.set_result(event.reason_code)


_HANDLERS: dict[type, Callable[[Client, Any], None]] = {
    ConnAckReceived: Client._on_connack,
    PublishReceived: Client._on_publish,
    SubAckReceived: Client._on_suback,
    UnsubAckReceived: Client._on_suback,
    DeliveryCompleted: Client._on_completed,
    PingRespReceived: Client._on_pingresp,
    ConnectionEnded: Client._on_ended,
}
