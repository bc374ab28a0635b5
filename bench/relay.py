"""A slow link to one plaintext Kafka broker: a loopback relay that delays, stalls and counts traffic.

Kafka clients connect to the address that the broker advertises, so the relay puts its own port into the responses.
A node that bootstraps from the relay therefore stays behind it, and the broker needs no extra listener.
"""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from typing import Self

_CHUNK_BYTES = 256 * 1024
_CHUNKS_IN_FLIGHT = 256
"""Per connection and direction. Beyond that the sender feels back pressure."""


class KafkaRelay:
    """A context manager that relays in its own thread. Any thread may call its methods.

    Args:
        broker: HOST:PORT, as the broker advertises it.
        round_trip: Seconds of delay, half in each direction. Opening a connection takes one more round trip.
    """

    def __init__(self, broker: str, round_trip: float = 0.0) -> None:
        host, _, port = broker.rpartition(":")
        self._broker = (host, int(port))
        self._listener = socket.create_server((host, 0))
        self._address = (host, self._listener.getsockname()[1])
        self.bootstrap = f"{host}:{self._address[1]}"
        """What a node behind the relay takes for `--kafka`."""
        self.round_trip = round_trip
        self.bytes_up = 0
        """TCP payload from the clients."""
        self.bytes_down = 0
        """TCP payload from the broker."""
        self._connections: set[asyncio.Task[None]] = set()
        self._flowing = asyncio.Event()
        self._flowing.set()
        self._closed = asyncio.Event()
        self._loop = asyncio.new_event_loop()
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
        return len(self._connections)

    def stall(self) -> None:
        """Hold back all traffic, including that of new connections and the news that one has closed."""
        self._flowing.clear()

    def resume(self) -> None:
        """Deliver what was held back, and continue."""
        asyncio.run_coroutine_threadsafe(self._resume(), self._loop).result()

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Stall for the duration of a block."""
        self.stall()
        try:
            yield
        finally:
            self.resume()

    def cut(self) -> None:
        """Close the open connections and discard what is in flight."""
        asyncio.run_coroutine_threadsafe(self._cut(), self._loop).result()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        server = await asyncio.start_server(self._accept, sock=self._listener)
        await self._closed.wait()
        server.close()
        await self._cut()

    async def _resume(self) -> None:
        self._flowing.set()

    async def _cut(self) -> None:
        for connection in self._connections:
            connection.cancel()
        await asyncio.gather(*self._connections, return_exceptions=True)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # asyncio leaves Nagle's algorithm on for sockets from `socket.create_server`.
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = asyncio.create_task(self._relay(reader, writer))
        self._connections.add(connection)
        connection.add_done_callback(self._connections.discard)
        connection.add_done_callback(lambda _: writer.close())

    async def _relay(self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        await asyncio.sleep(self.round_trip)
        await self._flowing.wait()
        try:
            from_broker, to_broker = await asyncio.open_connection(*self._broker)
        except OSError:
            return
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._forward(self._requests(from_client), to_broker))
                tasks.create_task(self._forward(self._responses(from_broker), to_client))
        except* OSError:
            pass  # One side has gone, so the other is closed too.
        finally:
            to_broker.close()

    async def _requests(self, reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
        while chunk := await reader.read(_CHUNK_BYTES):
            self.bytes_up += len(chunk)
            yield chunk

    async def _responses(self, reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
        advertised, own = _encoded(*self._broker), _encoded(*self._address)
        while True:
            size = await reader.readexactly(4)
            response = size + await reader.readexactly(int.from_bytes(size))
            self.bytes_down += len(response)
            yield response.replace(advertised, own)

    async def _forward(self, chunks: AsyncIterator[bytes], writer: asyncio.StreamWriter) -> None:
        in_flight: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(_CHUNKS_IN_FLIGHT)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._deliver(in_flight, writer))
            with suppress(OSError, EOFError):
                async for chunk in chunks:
                    await in_flight.put((self._loop.time(), chunk))
            await in_flight.put((self._loop.time(), b""))

    async def _deliver(
        self, in_flight: asyncio.Queue[tuple[float, bytes]], writer: asyncio.StreamWriter
    ) -> None:
        while True:
            sent_at, chunk = await in_flight.get()
            await asyncio.sleep(sent_at + self.round_trip / 2 - self._loop.time())
            await self._flowing.wait()
            if not chunk:
                writer.close()
                return
            writer.write(chunk)
            await writer.drain()


def _encoded(host: str, port: int) -> bytes:
    """An address as Metadata and FindCoordinator responses carry it."""
    return host.encode() + port.to_bytes(4)
