"""What clients see while one gateway reaches Kafka over a slow link. All times are in seconds."""

import asyncio
import time
import uuid
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from admin.stack.gateway import MqttAddress
from bench.relay import KafkaRelay
from edge.client import Client, ConnectionLostError, OnMessage
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.protocol import ProtocolVersion

_INTERVAL = 0.05
"""Between two connects, or two publishes."""
_TIMEOUT_SECONDS = 60.0
_KEEP_ALIVE = 10
"""Shorter than the stall, so that the gateway must answer pings during it."""


@dataclass(frozen=True)
class Stall:
    """The effects of one stall."""

    disconnected: int
    """The lost connections of the site's publisher and subscriber."""
    messages: int
    """Due to be sent during the stall, half in each direction."""
    missing: int


async def connect_times(gateways: Sequence[MqttAddress], seconds: float) -> list[float]:
    """CONNECT to CONNACK for new clients, which arrive at a fixed rate and retry when rejected."""

    async def connect(number: int) -> float:
        await asyncio.sleep(number * _INTERVAL)
        began_at = time.monotonic()
        client = await _connect(gateways[number % len(gateways)])
        took = time.monotonic() - began_at
        client.drop()
        return took

    return await asyncio.gather(*map(connect, range(int(seconds / _INTERVAL))))


async def puback_times(gateway: MqttAddress, count: int) -> list[float]:
    """PUBLISH to PUBACK, one message at a time."""
    client = await _connect(gateway)
    times = []
    for _ in range(count):
        await asyncio.sleep(_INTERVAL)
        began_at = time.monotonic()
        await asyncio.wait_for(client.publish("site/reading", bytes(256), 1), _TIMEOUT_SECONDS)
        times.append(time.monotonic() - began_at)
    await client.disconnect()
    return times


async def stall(relay: KafkaRelay, site: MqttAddress, other: MqttAddress, seconds: float) -> Stall:
    """Stall the link while QoS 1 messages flow both ways."""
    count = int(seconds / _INTERVAL)
    up, down = await _Flow.open(site, other, count), await _Flow.open(other, site, count)
    with relay.stalled():
        await asyncio.gather(up.publish(), down.publish())
    await asyncio.gather(up.settle(), down.settle())
    disconnected = up.publisher.ended.done() + down.subscriber.ended.done()
    for flow in (up, down):
        flow.publisher.drop()
        flow.subscriber.drop()
    return Stall(disconnected, 2 * count, len(up.missing) + len(down.missing))


@dataclass(frozen=True)
class _Flow:
    topic: str
    publisher: Client
    subscriber: Client
    missing: set[int]

    @classmethod
    async def open(cls, source: MqttAddress, target: MqttAddress, count: int) -> _Flow:
        topic, missing = f"{source.node}/to/{target.node}", set(range(count))

        def receive(message: Publish) -> None:
            missing.discard(int(message.payload))

        subscriber = await _connect(target, receive)
        await asyncio.wait_for(subscriber.subscribe(Subscription(topic, 1)), _TIMEOUT_SECONDS)
        return cls(topic, await _connect(source), subscriber, missing)

    async def publish(self) -> None:
        for number in sorted(self.missing):
            with suppress(ConnectionLostError):
                self.publisher.publish(self.topic, b"%d" % number, 1)
            await asyncio.sleep(_INTERVAL)

    async def settle(self) -> None:
        """Wait for the missing messages; only briefly once a client has been disconnected."""
        deadline = time.monotonic() + _TIMEOUT_SECONDS
        while self.missing and time.monotonic() < deadline:
            if self.publisher.ended.done() or self.subscriber.ended.done():
                deadline = min(deadline, time.monotonic() + 5)
            await asyncio.sleep(_INTERVAL)


async def _connect(gateway: MqttAddress, on_message: OnMessage = lambda _message: None) -> Client:
    packet = Connect(uuid.uuid4().hex, ProtocolVersion.V3_1_1, keep_alive=_KEEP_ALIVE)
    async with asyncio.timeout(_TIMEOUT_SECONDS):
        while True:
            with suppress(ConnectionLostError):
                return await Client.connect(gateway.host, gateway.port, packet, on_message)
            await asyncio.sleep(_INTERVAL)
