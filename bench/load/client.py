"""The MQTT 3.1.1 client of the loads. It writes prepared packets, and reads no more than a load needs."""

import asyncio
from collections.abc import Callable
from typing import cast

from bench.load import packets

_ANSWERS = {packets.PUBREC: b"\x62\x02", packets.PUBREL: b"\x70\x02"}
_SUBACK_BYTES = 5
_SECONDS_TO_ANSWER = 60.0


class Client(asyncio.Protocol):
    """One connection. It only counts the bytes that it receives, until `hand_over` is called."""

    def __init__(self, on_bytes: Callable[[memoryview], None] | None = None) -> None:
        """`on_bytes` replaces the parser, for a load whose packets all have one size."""
        self.received = 0
        """Bytes read so far."""
        self.on_message: Callable[[bytes], None] = lambda _payload: None
        self.on_completed: Callable[[], None] = lambda: None
        """Called for each PUBACK and PUBCOMP."""
        self._on_bytes = on_bytes
        self._transport: asyncio.Transport | None = None
        self._waiting: tuple[int, asyncio.Future[None]] | None = None
        self._is_handed_over = False
        self._answer = self._partial_packet = b""

    @property
    def is_open(self) -> bool:
        """Whether it can write."""
        return self._transport is not None and not self._transport.is_closing()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport."""
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        """Count the bytes, and wake the waiter or pass them on."""
        self.received += len(data)
        if not self._is_handed_over:
            if len(self._answer) < _SUBACK_BYTES:
                self._answer += data
            if self._waiting and self.received >= self._waiting[0] and not self._waiting[1].done():
                self._waiting[1].set_result(None)
        elif self._on_bytes:
            self._on_bytes(memoryview(data))
        else:
            found, self._partial_packet = packets.split(self._partial_packet + data)
            self._packets_received(found)

    def connection_lost(self, exc: Exception | None) -> None:
        """Fail any pending wait."""
        self._transport = None
        if self._waiting and not self._waiting[1].done():
            self._waiting[1].set_exception(exc or ConnectionResetError("the broker closed the connection"))

    def write(self, data: bytes) -> None:
        """Send prepared bytes."""
        if self._transport is None:
            raise ConnectionResetError("the broker closed the connection")
        self._transport.write(data)

    async def received_bytes(self, total: int, seconds: float = 30.0) -> None:
        """Wait until the connection has received `total` bytes."""
        if self.received < total:
            future = asyncio.get_running_loop().create_future()
            self._waiting = (total, future)
            await asyncio.wait_for(future, seconds)

    async def connected(self, client_id: str, clean: bool = True) -> None:
        """Send CONNECT and wait for a CONNACK that accepts it."""
        await self.log_in(packets.connect(client_id, clean=clean))

    async def log_in(self, connect: bytes, seconds: float = 30.0) -> None:
        """Like `connected`, with a prepared CONNECT and a timeout."""
        if not packets.is_accepted(answer := await self._ask(connect, packets.CONNACK_BYTES, seconds)):
            raise ConnectionRefusedError(f"the broker refused a client: {answer.hex()}")

    async def subscribed(self, filter: str, qos: int, packet_id: int = 1) -> None:
        """Send SUBSCRIBE and wait for a SUBACK that grants it. No other packet may arrive meanwhile."""
        subscribe = packets.subscribe(filter, qos=qos, packet_id=packet_id)
        if (answer := await self._ask(subscribe, _SUBACK_BYTES, _SECONDS_TO_ANSWER))[-1] != qos:
            raise ConnectionRefusedError(f"the broker refused a subscription: {answer.hex()}")

    def hand_over(self) -> None:
        """Pass all further reads to `on_bytes`. Without it, complete the QoS flows and call the callbacks."""
        self._is_handed_over = True

    def close(self) -> None:
        """Send DISCONNECT and close."""
        if self._transport is not None:
            self._transport.write(packets.DISCONNECT)
            self._transport.close()

    async def _ask(self, packet: bytes, answer_bytes: int, seconds: float) -> bytes:
        self._answer = b""
        self.write(packet)
        await self.received_bytes(self.received + answer_bytes, seconds)
        return self._answer[:answer_bytes]

    def _packets_received(self, found: list[tuple[int, bytes]]) -> None:
        answers = []
        for first_byte, body in found:
            kind = first_byte >> 4
            if kind == packets.PUBLISH:
                _, payload, answer = packets.read_publish(first_byte, body)
                answers.append(answer)
                self.on_message(payload)
            elif kind in (packets.PUBACK, packets.PUBCOMP):
                self.on_completed()
            elif kind in _ANSWERS:
                answers.append(_ANSWERS[kind] + body)
        if answers:
            self.write(b"".join(answers))


async def open_client(
    host: str,
    port: int,
    client_id: str,
    on_bytes: Callable[[memoryview], None] | None = None,
    clean: bool = True,
) -> Client:
    """A client that has its CONNACK."""
    _, client = await asyncio.get_running_loop().create_connection(lambda: Client(on_bytes), host, port)
    await client.log_in(packets.connect(client_id, clean=clean), _SECONDS_TO_ANSWER)
    return client


async def answering_client(
    host: str, port: int, client_id: str, filter: str | None = None, *, qos: int = 1, clean: bool = True
) -> Client:
    """A client that completes the QoS flows, and has subscribed to the filter if there is one."""
    client = await open_client(host, port, client_id, clean=clean)
    if filter:
        await client.subscribed(filter, qos)
    client.hand_over()
    return client


async def forget_session(host: str, port: int, client_id: str) -> None:
    """Discard a persistent session by connecting with a clean one."""
    client = await open_client(host, port, client_id)
    client.close()
