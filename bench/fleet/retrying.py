"""A client that gives up a slow connect, and keeps trying until it is stopped."""

import asyncio
import random
from abc import ABC, abstractmethod
from dataclasses import dataclass

from bench.fleet.links import HOST, Link, Listeners, TlsHandshake, TlsLink
from bench.fleet.passwords import password_of
from bench.load import packets

_SOURCES = 250


@dataclass(frozen=True)
class Retries:
    """When a client gives up, and when it tries again."""

    patience: float = 10.0
    """Seconds for TCP, TLS and the CONNACK together."""
    pause: tuple[float, float] = (1.0, 10.0)
    """The range of the random seconds between a failure and the next attempt."""


@dataclass
class Attempts:
    """How many connects some clients began, and how those ended that did not last."""

    begun: int = 0
    given_up: int = 0
    closed_before_connack: int = 0
    """Includes refused TCP connections and failed handshakes."""
    refusing_connacks: int = 0
    closed_after_connack: int = 0
    """By the broker, or by the client after a refused subscription."""


class RetryingClient(ABC):
    """Connects to a random node. It has no task while it is connected or pauses, so that thousands are cheap."""

    def __init__(
        self, client_id: str, listeners: Listeners, retries: Retries, attempts: Attempts, number: int = 0
    ) -> None:
        """`number` chooses the source address; `attempts` may be shared."""
        self.client_id = client_id
        self.is_connected = False
        """Whether the current connection has had its CONNACK."""
        self.attempt = 0
        """The number of the current or last connection, from 1."""
        self._login = (client_id, password_of(client_id)) if listeners.needs_login else None
        self._listeners = listeners
        self._retries = retries
        self._attempts = attempts
        # Not the listeners' own address, so that no client takes the port of a node that is restarting.
        self._source = (f"127.0.0.{2 + number % _SOURCES}", 0)
        self._loop = asyncio.get_running_loop()
        self._handshake = None if listeners.tls is None else TlsHandshake(listeners.tls)
        self._link: Link | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._opening: asyncio.Task[None] | None = None
        self._packet_id = 1

    def start(self, delay: float = 0.0) -> None:
        """Connect after so many seconds."""
        self._timer = self._loop.call_later(delay, self._begin)

    def stop(self) -> None:
        """Drop the link without a DISCONNECT, and stay away until `start`."""
        if self._timer is not None:
            self._timer.cancel()
        if self._opening is not None:
            self._opening.cancel()
        if self._link is not None:
            self._link.abort()
        self._timer = self._opening = self._link = None
        if self.is_connected:
            self.is_connected = False
            self._disconnected()

    def send(self, data: bytes) -> None:
        """Send packets, if the client is connected."""
        if self.is_connected and self._link is not None:
            self._link.send(data)

    def _next_packet_id(self) -> int:
        self._packet_id = self._packet_id + 1 if self._packet_id < 0xFFFF else 2  # SUBSCRIBE has 1
        return self._packet_id

    @abstractmethod
    def _connect_packet(self) -> bytes:
        """The CONNECT of the current attempt."""

    @abstractmethod
    def _connected(self) -> None:
        """A CONNACK has accepted the client."""

    def _disconnected(self) -> None:  # noqa: B027 - optional
        """An accepted connection has ended."""

    def _message_received(self, topic: bytes, payload: bytes) -> None:  # noqa: B027 - optional
        """A PUBLISH has arrived, and is acknowledged."""

    def _answer_received(self, kind: int, packet_id: int) -> None:  # noqa: B027 - optional
        """A PUBACK, a granting SUBACK or a PINGRESP has arrived."""

    def _begin(self) -> None:
        self.attempt += 1
        self._attempts.begun += 1
        arguments = self._connect_packet(), self._on_packet, self._on_lost
        if (context := self._listeners.tls) is not None:
            if self._handshake is None or self._handshake.is_answered:
                self._handshake = TlsHandshake(context)
            self._link = TlsLink(self._handshake, *arguments)
        else:
            self._link = Link(*arguments)
        self._timer = self._loop.call_later(self._retries.patience, self._give_up)
        self._opening = self._loop.create_task(self._open(self._link))

    async def _open(self, link: Link) -> None:
        port = random.choice(self._listeners.ports)  # noqa: S311 - not a secret  # nosec B311
        try:
            await self._loop.create_connection(lambda: link, HOST, port, local_addr=self._source)
        except OSError:
            link.connection_lost(None)

    def _on_packet(self, first_byte: int, body: bytes) -> None:
        kind = first_byte >> 4
        if kind == packets.PUBLISH:
            topic, payload, acknowledgement = packets.read_publish(first_byte, body)
            if acknowledgement:
                self.send(acknowledgement)
            self._message_received(topic, payload)
        elif kind == packets.CONNACK:
            self._on_connack(body[1])
        elif kind == packets.SUBACK and packets.SUBSCRIPTION_REFUSED in body[2:]:
            self._on_lost()
        else:
            self._answer_received(kind, int.from_bytes(body[:2], "big"))

    def _on_connack(self, return_code: int) -> None:
        if return_code:
            self._attempts.refusing_connacks += 1
            self._retry()
            return
        if self._timer is not None:
            self._timer.cancel()
        self.is_connected = True
        self._connected()

    def _on_lost(self) -> None:
        if self.is_connected:
            self._attempts.closed_after_connack += 1
        else:
            self._attempts.closed_before_connack += 1
        self._retry()

    def _give_up(self) -> None:
        self._attempts.given_up += 1
        self._retry()

    def _retry(self) -> None:
        self.stop()
        self.start(random.uniform(*self._retries.pause))  # noqa: S311 - not a secret  # nosec B311
