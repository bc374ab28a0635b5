"""Publishers that keep a window of QoS 1 messages in flight and count PUBACKs."""

import asyncio
import os
from dataclasses import dataclass, field

from bench.load import packets
from bench.load.client import Client
from bench.load.process import Measured, main
from bench.load.recording import record


@dataclass(frozen=True)
class IngestLoad:
    """The generator's arguments."""

    host: str
    port: int
    seconds: float
    watch: dict[str, int] = field(default_factory=dict)
    """Processes whose CPU seconds to measure."""
    connections: int = 8
    window: int = 1_000
    """Unacknowledged messages of each publisher."""
    payload: int = 256
    warm_up: float = 1.5
    topics: int = 1
    """Topics per publisher, used round-robin."""
    user_name: str | None = None
    """All publishers share these credentials."""
    password: str | None = None


def topics_of(load: IngestLoad, number: int) -> list[str]:
    """The topics of one publisher."""
    own = f"bench/ingest/{number}"
    return [own] if load.topics == 1 else [f"{own}/{place}" for place in range(load.topics)]


class Publisher:
    """One connection that publishes to a few topics, like a device. Acknowledgements arrive in order.

    The window is two pre-encoded bursts. Once the older one is fully acknowledged, its packet identifiers are free and
    it is sent again.
    """

    def __init__(self, load: IngestLoad, number: int) -> None:
        self.acknowledged = 0
        self._half = load.window // 2
        payload = bytes(load.payload)
        topics = topics_of(load, number)
        window = [
            packets.publish(topics[identifier % len(topics)], payload, identifier)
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
        loop = asyncio.get_running_loop()
        _, client = await loop.create_connection(lambda: Client(self._count), load.host, load.port)
        login = (load.user_name, load.password or "") if load.user_name else None
        await client.log_in(
            packets.connect(f"ingest-{os.getpid()}-{load.user_name or ''}-{number}", login=login)
        )
        self._client = client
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


async def measure(load: IngestLoad) -> Measured:
    """Publish for the given time."""
    publishers = await connected_publishers(load)
    for publisher in publishers:
        publisher.begin()
    await asyncio.sleep(load.warm_up)
    measured = await record(
        load.watch, lambda: sum(publisher.acknowledged for publisher in publishers), load.seconds
    )
    for publisher in publishers:
        publisher.stop()
    await asyncio.sleep(0.5)  # let the in-flight messages complete before disconnecting
    for publisher in publishers:
        publisher.close()
    await asyncio.sleep(0.1)
    return measured


if __name__ == "__main__":
    main(IngestLoad, measure)
