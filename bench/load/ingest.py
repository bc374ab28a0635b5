"""Publishers that keep a window of QoS 1 messages in flight and count PUBACKs."""

import asyncio
import os
from dataclasses import dataclass

from bench.load import packets
from bench.load.client import Client, open_client


@dataclass(frozen=True)
class IngestLoad:
    """Where and how the publishers send."""

    host: str
    port: int
    connections: int = 8
    window: int = 1_000
    """Unacknowledged messages of each publisher."""
    payload: int = 256


class Publisher:
    """One connection that publishes to its own topic, like a device. Acknowledgements arrive in order.

    The window is two pre-encoded bursts. Once the older one is fully acknowledged, its packet identifiers are free and
    it is sent again.
    """

    def __init__(self, load: IngestLoad, number: int) -> None:
        self.acknowledged = 0
        self._half = load.window // 2
        payload = bytes(load.payload)
        window = [
            packets.publish(f"bench/ingest/{number}", payload, identifier)
            for identifier in range(1, 2 * self._half + 1)
        ]
        self._bursts = [b"".join(window[: self._half]), b"".join(window[self._half :])]
        self._begun = 0  # bursts that were sent
        self._older = 0  # … and those that are acknowledged
        self._bytes = 0
        self._client: Client | None = None
        self._is_stopped = False
        self._settled: asyncio.Future[None] | None = None

    async def start(self, load: IngestLoad, number: int) -> None:
        """Connect."""
        self._client = await open_client(load.host, load.port, f"ingest-{os.getpid()}-{number}", self._count)
        self._client.hand_over()

    def begin(self) -> None:
        """Fill the window. Nothing may be in flight."""
        self._is_stopped = False
        self._begun += 2
        for turn in (self._older, self._older + 1):
            self._write(self._bursts[turn % 2])

    def stop(self) -> None:
        """Send no more."""
        self._is_stopped = True

    async def settle(self) -> None:
        """Wait until all that was sent is acknowledged; call `stop` first."""
        if self._older < self._begun:
            self._settled = asyncio.get_running_loop().create_future()
            await self._settled

    def close(self) -> None:
        """End the connection."""
        if self._client:
            self._client.close()

    def _count(self, data: memoryview) -> None:
        self._bytes += len(data)
        self.acknowledged = self._bytes // packets.PUBACK_BYTES
        while self._bytes >= (self._older + 1) * self._half * packets.PUBACK_BYTES:
            burst = self._bursts[self._older % 2]
            self._older += 1
            if not self._is_stopped:
                self._begun += 1
                self._write(burst)
        if self._settled is not None and not self._settled.done() and self._older == self._begun:
            self._settled.set_result(None)

    def _write(self, data: bytes) -> None:
        if self._client:
            self._client.write(data)


async def connected_publishers(load: IngestLoad) -> list[Publisher]:
    """Connect all publishers without starting them."""
    publishers = [Publisher(load, number) for number in range(load.connections)]
    for number, publisher in enumerate(publishers):
        await publisher.start(load, number)
    return publishers
