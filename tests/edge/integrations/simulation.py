"""A real bridge or webhook between stand-ins, in an event loop whose clock jumps to the next timer."""

import asyncio
import json
import random
import selectors
import socket
import zlib

import httpx

from edge.integrations import webhook
from edge.integrations.worker import build_integrations
from edge.mqtt.packets import Publish
from edge.mqtt.properties import Properties
from sluicemq.configuration.integrations.file import Integrations
from sluicemq.contracts.integration_session import CONNACK_PROPERTY, client_id
from tests.edge.integrations.stand_in import StandIn

WINDOW = 40
"""SluiceMQ's, in place of 1,000."""
TIMEOUT, CLOSED, REFUSED = "timeout", "closed", "refused"
"""What an HTTP server can do besides answering."""


class _Selector(selectors.DefaultSelector):
    now = 0.0

    def select(self, timeout=None):
        if not (events := super().select(0)):
            self.now += timeout
        return events


class _Loop(asyncio.SelectorEventLoop):
    """Its connections are socket pairs, on which data arrives at once."""

    def __init__(self):
        self._clock, self.brokers, self.transports = _Selector(), {}, []
        super().__init__(self._clock)

    def time(self):
        return self._clock.now

    async def create_connection(self, factory, host, _port, **_):
        ends = socket.socketpair()
        for end, make in zip(ends, (self.brokers[host].protocol, factory), strict=True):
            end.setblocking(False)
            self.transports.append(self._make_socket_transport(end, make()))
        await asyncio.sleep(0)


def simulate(monkeypatch, seed, scenario):
    """Run a coroutine function, which gets the `World`."""

    async def main():
        world = World(seed)
        transport = httpx.MockTransport(world.serve)
        monkeypatch.setattr(
            webhook.WebhookIntegration, "_client", lambda _: httpx.AsyncClient(transport=transport)
        )
        try:
            await scenario(world)
        finally:
            await world.stop()
        assert not errors

    errors = []
    monkeypatch.setattr(webhook, "hash", lambda topic: zlib.crc32(topic.encode()), raising=False)
    monkeypatch.setattr("sluicemq.kafka_config.timeouts.random", random.Random(seed))
    with asyncio.Runner(loop_factory=_Loop) as runner:
        runner.get_loop().set_exception_handler(lambda _, context: errors.append(context))
        runner.run(main())


class World:
    """`remote` is the broker, and also holds what the endpoint has received. `answer` decides for both."""

    def __init__(self, seed):
        self.random, self.loop = random.Random(seed), asyncio.get_running_loop()
        announced = Properties(receive_maximum=WINDOW, user_properties=(CONNACK_PROPERTY,))
        self.local, self.remote = (
            StandIn(client_id("it"), announced, WINDOW),
            StandIn(client_id("it"), window=20),
        )
        self.loop.brokers.update(local=self.local, remote=self.remote)
        self.answer = lambda _packet: None
        self.remote.on_publish = lambda packet: self.answer(packet)
        self.requests = 0
        self._task = None

    @property
    def dead_letters(self):
        return [
            json.loads(message.payload)
            for message in self.local.received
            if message.topic.endswith("/dead-letters")
        ]

    async def start(self, kind, **settings):
        """`kind` is "webhook", or a bridge's version."""
        if kind == "webhook":
            tables = {"webhook": {"it": {"url": "http://remote", "filters": "out/#", **settings}}}
        else:
            topics = [{"filter": "out/#"}, {"filter": "in/#", "direction": "in"}]
            tables = {
                "bridge": {"it": {"url": "mqtt://remote", "version": kind, "topics": topics, **settings}}
            }
        self._tables = Integrations.model_validate({"broker": {"url": "mqtt://local"}, **tables})
        await self.restart_worker()

    async def restart_worker(self):
        await self.stop()
        [integration] = build_integrations(self._tables)
        self.stats, self._task = integration.stats, asyncio.create_task(integration.run())

    async def stop(self):
        """As `kill -9` does."""
        while self.loop.transports:
            self.loop.transports.pop().abort()
        if self._task:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
        await asyncio.sleep(0.01)

    async def within(self, seconds, holds):
        deadline = self.loop.time() + seconds
        while not holds():
            assert self.loop.time() < deadline, self.stats.last_error
            await asyncio.sleep(0.25)

    async def serve(self, request):
        self.requests += 1
        await asyncio.sleep(0.002)
        body = json.loads(request.content)
        packets = [
            Publish(document["topic"], document["payload"].encode())
            for document in (body if type(body) is list else [body])
        ]
        answer = next(filter(None, map(self.answer, packets)), 200)
        if answer == TIMEOUT:
            await asyncio.Future()
        if answer in (CLOSED, REFUSED):
            raise httpx.ReadError("") if answer == CLOSED else httpx.ConnectError("refused")
        self.remote.received += packets if answer == 200 else []
        return httpx.Response(answer, stream=httpx.ByteStream(b""))
