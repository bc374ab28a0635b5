"""MQTT clients for the live tests: the demo's client, with an inbox that a test can wait on."""

import asyncio
import itertools
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

from kafka.partitioner.default import murmur2

from admin.stack.gateway import MqttAddress
from edge.client import Client
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.formats.mount_points import MountPoint

V3_1, V3_1_1, V5 = ProtocolVersion.V3_1, ProtocolVersion.V3_1_1, ProtocolVersion.V5
TIMEOUT = 60.0
"""The timeout in seconds; generous, since only a failing test reaches it."""

_numbers = itertools.count(1)


class Peer:
    """A connected client and what it has received."""

    def __init__(self) -> None:
        self.inbox: list[Publish] = []
        self.client_id = ""
        self._client: Client | None = None
        self._came = asyncio.Event()

    @classmethod
    async def connect(
        cls, address: MqttAddress, version: ProtocolVersion = V5, client_id: str | None = None, **fields: Any
    ) -> Peer:
        """Connect; `fields` are those of `edge.mqtt.packets.Connect`."""
        peer = cls()
        peer.client_id = f"p{os.getpid()}-{next(_numbers)}" if client_id is None else client_id
        packet = Connect(peer.client_id, version, **fields)
        peer._client = await Client.connect(address.host, address.port, packet, peer._take)
        return peer

    @property
    def client(self) -> Client:
        """The client itself."""
        assert self._client is not None
        return self._client

    async def subscribe(
        self, *filters: str, qos: int = 2, identifier: int | None = None, **options: Any
    ) -> None:
        """Subscribe, all filters with the same options, and check that it was granted."""
        properties = (
            NO_PROPERTIES if identifier is None else Properties(subscription_identifiers=(identifier,))
        )
        wanted = [Subscription(filter, qos, **options) for filter in filters]
        granted = await within(self.client.subscribe(*wanted, properties=properties))
        assert granted == (qos,) * len(filters)

    async def unsubscribe(self, *filters: str) -> tuple[int, ...]:
        """Unsubscribe; returns the reason codes."""
        return await within(self.client.unsubscribe(*filters))

    async def publish(self, topic: str, payload: bytes | str = b"", qos: int = 1, **fields: Any) -> int:
        """Publish, and wait for the acknowledgement's reason code."""
        content = payload.encode() if isinstance(payload, str) else payload
        return await within(self.client.publish(topic, content, qos, **fields))

    async def take(self, count: int = 1, seconds: float = TIMEOUT) -> list[Publish]:
        """Wait for `count` messages and remove them from the inbox."""
        try:
            async with asyncio.timeout(seconds):
                await self.wait_for(count)
        except TimeoutError:
            latest = [message.topic[:80] for message in self.inbox[-10:]]
            raise AssertionError(
                f"{len(self.inbox)} of {count} messages came in {seconds:g} s; the latest to {latest}"
            ) from None
        taken, self.inbox = self.inbox[:count], self.inbox[count:]
        return taken

    async def take_before(self, fence: str) -> list[Publish]:
        """The messages that arrive before one on the topic `fence`."""
        came: list[Publish] = []
        while not came or came[-1].topic != fence:
            came += await self.take()
        return came[:-1]

    async def wait_for(self, count: int) -> None:
        """Wait until the inbox holds at least `count` messages."""
        while len(self.inbox) < count:
            self._came.clear()
            await self._came.wait()

    async def payloads(self, count: int = 1, seconds: float = TIMEOUT) -> list[str]:
        """The payloads of the next `count` messages."""
        return [message.payload.decode() for message in await self.take(count, seconds)]

    async def payloads_until(self, last: str, seconds: float = TIMEOUT) -> list[str]:
        """The payloads that arrive before `last`."""
        came: list[str] = []
        async with asyncio.timeout(seconds):
            while not came or came[-1] != last:
                came += await self.payloads(1, seconds)
        return came[:-1]

    def _take(self, message: Publish) -> None:
        self.inbox.append(message)
        self._came.set()


@asynccontextmanager
async def peer(address: MqttAddress, **fields: Any) -> AsyncIterator[Peer]:
    """A client for the length of a block, which then drops its connection."""
    connected = await within(Peer.connect(address, **fields))
    try:
        yield connected
    finally:
        connected.client.drop()
        await connected.client.ended


async def within[T](awaitable: Awaitable[T], seconds: float = TIMEOUT) -> T:
    """Await with a timeout."""
    async with asyncio.timeout(seconds):
        return await awaitable


async def eventually(holds: Callable[[], bool], what: str, seconds: float = TIMEOUT) -> None:
    """Poll an external condition for which there is no event; less often as the wait gets longer."""
    began_at = asyncio.get_running_loop().time()
    while not holds():
        waited = asyncio.get_running_loop().time() - began_at
        assert waited < seconds, f"not within {seconds:g} s: {what}"
        await asyncio.sleep(min(0.02 + waited / 20, 0.5))


def check_all_since(came: list[int], since: int, end: int) -> None:
    """Check that every number in `[since, end)` arrived once and in order.

    Earlier numbers may precede them, also once and in order: messages in flight, or routed again after a router
    restart, reach any client that has subscribed by then.
    """
    assert came == sorted(set(came))
    assert [number for number in came if number >= since] == list(range(since, end))


mount: MountPoint | None = None
"""That of all clients. The simulation sets it from its command line."""


def sibling(topic: str, prefix: str, partitions: int = 4) -> str:
    """A topic that starts with `prefix` and shares the partition of `topic` in `tbmq.msg.all`.

    A message on it is delivered after earlier ones on `topic`, so it can prove that those were not delivered.
    """

    def partition(name: str) -> int:
        return int(murmur2((mount.topic(name) if mount else name).encode()) & 0x7FFF_FFFF) % partitions

    return next(
        name
        for name in (f"{prefix}{number}" for number in itertools.count())
        if partition(name) == partition(topic)
    )
