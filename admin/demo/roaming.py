"""A roaming client with a persistent session: it goes offline, changes gateways and survives a gateway crash."""

import asyncio
import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from admin.stack.gateway import MqttAddress
from edge.client import Client, ConnectionLostError, OnMessage, new_session
from edge.mqtt.packets import Connect, Subscription
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion

_EXPIRY = 3_600
"""Session expiry in seconds, longer than any replay."""
_CONNACK_TIMEOUT = 20.0
"""Seconds to wait for a CONNACK before retrying; clients of a killed gateway wait up to nine."""
_PAUSE = 0.3


@dataclass(frozen=True)
class Stage:
    """One step of a roaming client's script."""

    published: int
    """The number of published messages that triggers it."""
    gateway: MqttAddress | None
    """The gateway to connect to; None to stay offline."""
    description: str
    """Printed when the stage starts."""
    first: Callable[[], object] | None = None
    """Kills the client's current gateway. If None, the client drops its connection instead."""


class PublishCounter:
    """An awaitable count of published messages."""

    def __init__(self) -> None:
        self.published = 0
        self._waiting: list[tuple[int, asyncio.Future[None]]] = []

    def update(self, published: int) -> None:
        """Set the count and wake the waiters that it satisfies."""
        self.published = published
        for number, future in self._waiting:
            if number <= published and not future.done():
                future.set_result(None)

    async def reached(self, published: int) -> None:
        """Wait until the count reaches `published`."""
        if self.published < published:
            future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._waiting.append((published, future))
            await future


class RoamingClient:
    """The roaming client: a DEVICE, unless the gateways classify its id as an APPLICATION."""

    def __init__(self, name: str, filter: str, qos: int, on_message: OnMessage) -> None:
        self.client: Client | None = None
        """The current connection, if any."""
        self.left_at = self.killed_at = math.inf
        """When its first stage began, and when its gateway was killed, by `time.perf_counter`."""
        self._packet = Connect(
            name,
            ProtocolVersion.V5,
            clean_start=False,
            properties=Properties(session_expiry_interval=_EXPIRY),
        )
        self._subscription = Subscription(filter, qos)
        self._on_message = on_message
        self._session = new_session()

    async def begin(self, gateway: MqttAddress) -> None:
        """Connect and subscribe. Later connections rely on the session's subscription."""
        await self._connect(gateway)
        assert self.client is not None  # noqa: S101 - it is connected
        await self.client.subscribe(self._subscription)

    async def travel(
        self, stages: Sequence[Stage], milestones: PublishCounter, report: Callable[[str], None]
    ) -> None:
        """Run each stage when its publish count is reached."""
        for stage in stages:
            await milestones.reached(stage.published)
            report(stage.description)
            client = self.client
            self.left_at = min(self.left_at, time.perf_counter())
            if client is not None:
                if stage.first:
                    self.killed_at = time.perf_counter()
                    stage.first()
                else:
                    client.drop()
                await client.ended
                self._session = client.session
                self.client = None
            if stage.gateway is not None:
                await self._connect(stage.gateway)

    async def _connect(self, gateway: MqttAddress) -> None:
        while self.client is None:
            try:
                self.client = await asyncio.wait_for(
                    Client.connect(gateway.host, gateway.port, self._packet, self._on_message, self._session),
                    _CONNACK_TIMEOUT,
                )
            except ConnectionLostError, OSError, TimeoutError:
                await asyncio.sleep(_PAUSE)
