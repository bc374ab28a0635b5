"""An unreliable link to one plaintext Kafka broker: a loopback relay that delays, stalls, resets and counts traffic.

Kafka clients connect to the address that the broker advertises, so the relay puts its own port into the responses.
A node that bootstraps from the relay therefore stays behind it, and the broker needs no extra listener.
"""

import asyncio
import socket
import struct
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Self, cast

import uvloop

_CHUNKS_IN_FLIGHT = 256
"""Per connection and direction. Beyond that the sender feels back pressure."""
_TIMER_RESOLUTION = 0.001  # of libuv
_RESET_ON_CLOSE = struct.pack("ii", 1, 0)  # SO_LINGER with a timeout of zero
_REQUEST_HEAD = struct.Struct(">IH")  # the size of what follows it, and the API key
_BACKLOG = 1_000  # a whole stack may reconnect at once


class KafkaRelay:
    """A context manager that relays in its own thread. Any thread may call its methods.

    Args:
        broker: HOST:PORT, as the broker advertises it.
        round_trip: Seconds of delay, half in each direction. It can be changed at any time.
        delays_handshake: Whether opening a connection takes one more round trip, as on a long link. A busy broker's
            kernel accepts connections at once.
    """

    def __init__(self, broker: str, round_trip: float = 0.0, *, delays_handshake: bool = True) -> None:
        host, _, port = broker.rpartition(":")
        self._broker = (host, int(port))
        self._listener = socket.create_server((host, 0))
        own_port = self._listener.getsockname()[1]
        self._replacement = _encoded(*self._broker), _encoded(host, own_port)
        self.bootstrap = f"{host}:{own_port}"
        """What a node behind the relay takes for `--kafka`."""
        self.round_trip = round_trip
        self.bytes_up = 0
        """TCP payload from the clients."""
        self.bytes_down = 0
        """TCP payload from the broker."""
        self.requests = Counter[int]()
        """Requests from the clients so far, by Kafka's API key."""
        self._delays_handshake = delays_handshake
        self._sockets: set[_Socket] = set()
        self.is_stalled = False
        self._is_refusing = False
        self._trigger: tuple[bytes, ...] = ()
        self._closed = asyncio.Event()
        self._loop = uvloop.new_event_loop()
        self._thread = threading.Thread(target=self._run, name="kafka-relay", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.call_soon_threadsafe(self._closed.set)
        self._thread.join()

    @property
    def total_bytes(self) -> int:
        """TCP payload in both directions."""
        return self.bytes_up + self.bytes_down

    @property
    def connections(self) -> int:
        """How many are open."""
        return sum(isinstance(end, _ClientSocket) for end in self._sockets.copy())

    def stall(self) -> None:
        """Hold back all traffic, including that of new connections and the news that one has closed."""
        self.is_stalled = True

    def stall_at(self, *parts: bytes) -> None:
        """Stall at the next chunk from a client that contains all these byte strings; it is held back too."""
        self._trigger = parts

    def resume(self) -> None:
        """Deliver what was held back, and continue."""
        self._call(self._resume)

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Stall for the duration of a block."""
        self.stall()
        try:
            yield
        finally:
            self.resume()

    def cut(self) -> None:
        """Reset the open connections and discard what is in flight."""
        self._call(self._cut)

    @contextmanager
    def refusing(self) -> Iterator[None]:
        """Reset the open connections, and every new one for the duration of a block."""
        self._is_refusing = True
        self.cut()
        try:
            yield
        finally:
            self._is_refusing = False

    def _call(self, function: Callable[[], None]) -> None:
        async def call() -> None:
            function()

        asyncio.run_coroutine_threadsafe(call(), self._loop).result()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        server = await self._loop.create_server(
            lambda: _ClientSocket(self), sock=self._listener, backlog=_BACKLOG
        )
        await self._closed.wait()
        server.close()
        self._is_refusing = True
        self._cut()

    def _resume(self) -> None:
        self._trigger = ()
        self.is_stalled = False
        for end in list(self._sockets):
            end.flush()

    def _cut(self) -> None:
        for end in list(self._sockets):
            end.reset()
            end.peer.reset()


class _Socket(asyncio.Protocol):
    """One of a relayed connection's two sockets, with the data that waits to be written to it."""

    peer: _Socket

    def __init__(self, relay: KafkaRelay) -> None:
        self._relay = relay
        self._transport: asyncio.Transport | None = None
        self._queue: deque[tuple[float, bytes]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._is_writable = True
        self._is_reset = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._relay._sockets.add(self)
        if self._is_reset or self._relay._is_refusing:
            self.reset()
        self.flush()

    def connection_lost(self, _error: Exception | None) -> None:
        self._relay._sockets.discard(self)
        self.peer.send(b"")

    def pause_writing(self) -> None:
        self._is_writable = False

    def resume_writing(self) -> None:
        self._is_writable = True
        self.flush()

    def send(self, chunk: bytes, not_before: float = 0.0) -> None:
        """Write a chunk after the link's delay. An empty one closes the socket."""
        self._queue.append((max(time.monotonic(), not_before) + self._relay.round_trip / 2, chunk))
        if len(self._queue) >= _CHUNKS_IN_FLIGHT and (source := self.peer.open_transport):
            source.pause_reading()
        self.flush()

    def flush(self) -> None:
        """Write the chunks that are due."""
        while self._queue and self._is_writable and not self._relay.is_stalled:
            if self._timer or not (transport := self.open_transport):
                return
            due_at, chunk = self._queue[0]
            if (wait := due_at - time.monotonic()) > 0:
                self._timer = self._relay._loop.call_later(max(wait, _TIMER_RESOLUTION), self._on_timer)
                return
            if len(self._queue) == _CHUNKS_IN_FLIGHT and (source := self.peer.open_transport):
                source.resume_reading()
            self._queue.popleft()
            if chunk:
                transport.write(chunk)
            else:
                transport.close()

    def reset(self) -> None:
        """Close with a TCP reset, now or as soon as the socket is connected."""
        self._is_reset = True
        if transport := self.open_transport:
            transport.get_extra_info("socket").setsockopt(
                socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE
            )
            transport.abort()

    @property
    def open_transport(self) -> asyncio.Transport | None:
        return self._transport if self._transport and not self._transport.is_closing() else None

    def _on_timer(self) -> None:
        self._timer = None
        self.flush()


class _ClientSocket(_Socket):
    def __init__(self, relay: KafkaRelay) -> None:
        super().__init__(relay)
        self.peer = _BrokerSocket(relay, self)
        self._established_at = time.monotonic() + (relay.round_trip if relay._delays_handshake else 0)
        self._partial_head, self._unread_body = b"", 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        if self.open_transport:
            self._connecting = asyncio.create_task(self._connect())

    def data_received(self, data: bytes) -> None:
        self._relay.bytes_up += len(data)
        self._count_requests(data)
        if (trigger := self._relay._trigger) and all(part in data for part in trigger):
            self._relay.stall()
        self.peer.send(data, self._established_at)

    def _count_requests(self, data: bytes) -> None:
        data, at = self._partial_head + data, self._unread_body
        while at + _REQUEST_HEAD.size <= len(data):
            size, api_key = _REQUEST_HEAD.unpack_from(data, at)
            self._relay.requests[api_key] += 1
            at += 4 + size
        self._partial_head, self._unread_body = data[at:], max(0, at - len(data))

    async def _connect(self) -> None:
        try:
            await self._relay._loop.create_connection(lambda: self.peer, *self._relay._broker)
        except OSError:
            self.send(b"")


class _BrokerSocket(_Socket):
    def __init__(self, relay: KafkaRelay, peer: _Socket) -> None:
        super().__init__(relay)
        self.peer = peer
        self._received = bytearray()

    def data_received(self, data: bytes) -> None:
        # Only whole responses are passed on, because an address can span two reads.
        received = self._received
        received += data
        while len(received) >= (size := 4 + int.from_bytes(received[:4])):
            self._relay.bytes_down += size
            self.peer.send(bytes(received[:size]).replace(*self._relay._replacement))
            del received[:size]


def _encoded(host: str, port: int) -> bytes:
    """An address as Metadata and FindCoordinator responses carry it."""
    return host.encode() + port.to_bytes(4)
