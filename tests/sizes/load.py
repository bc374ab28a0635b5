"""Runs one combination of sizes and counts against a stack, beside a bystander."""

import asyncio
import os
import re
import uuid
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import islice, product
from pathlib import Path

import uvloop

from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect, Subscription, Will
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.publish_record import MessageProperties, property_headers
from sluicemq.kafka_io.clients import new_producer
from sluicemq.stores import open_store

KINDS = ("devices", "applications", "groups", "clean")
HOOKS = """
[[rules]]
name = "copy"
number = 1
sql = "SELECT substring(topic, 6) AS topic, payload, user_properties FROM messages WHERE topic LIKE 'hook/%'"
"""
PATIENCE = 300
GROWTH_MIB = 300
_LEVELS, _LONGEST_TEXT = 8, 60_000


@dataclass(frozen=True)
class Load:
    source: str = "live"
    payload: int = 10
    properties: int = 0
    topic: int = 0
    """These three are in bytes."""
    devices: int = 0
    applications: int = 0
    groups: int = 0
    clean: int = 0
    filters: int = 1
    """Each subscriber has so many that match."""
    messages: int = 1
    is_queued: bool = False
    """Whether the persistent subscribers are offline until all messages are routed."""
    is_slow: bool = False
    """Whether the subscribers read nothing until then."""


def peak_mib(pid):
    """A process's largest resident memory since the last call."""
    peak = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) >> 10
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    return peak


def peaks_mib(stack):
    return {address.node: peak_mib(stack.pid(address.node)) for address in stack.mqtt}


def restarted(stack):
    return [name for name in stack.supervisor.names if stack.restarts(name)]


async def connect(address, name, on_message=lambda _: None, expiry=0, will=None):
    properties = Properties(session_expiry_interval=expiry, topic_alias_maximum=5)
    packet = Connect(name, ProtocolVersion.V5, not expiry, 600, will=will, properties=properties)
    while True:
        with suppress(
            ConnectionLostError
        ):  # the admission turns it away while hundreds of topics are created
            return await Client.connect(address.host, address.port, packet, on_message)
        await asyncio.sleep(1)


async def for_each(items, action):
    remaining = iter(items)

    async def work():
        for item in remaining:
            await action(item)

    await asyncio.gather(*(work() for _ in range(100)))


class Subscriber:
    def __init__(self, run, kind, number, address):
        self.run, self.kind, self.address = run, kind, address
        self.name = f"{kind}{run.name}{number}"
        self.numbers, self.is_routed, self.client = [], False, None
        patterns = islice(product("l+", repeat=_LEVELS), run.load.filters)
        share = f"$share/{number}/" if kind == "groups" else ""
        self.filters = [f"{share}{run.name}/{'/'.join(levels)}/#" for levels in patterns]
        self.copies = len(self.filters) if share or run.load.source == "retained" else 1

    async def connect(self, expiry=1):
        self.client = await connect(
            self.address, self.name, self._take, 0 if self.kind == "clean" else expiry
        )

    async def subscribe(self):
        assert set(await self.client.subscribe(*(Subscription(filter, 1) for filter in self.filters))) == {1}

    @property
    def is_done(self):
        return len(self.numbers) >= self.copies * self.run.load.messages or self.client.ended.done()

    def _take(self, message):
        self.is_routed = True
        if message.payload:
            number = int(message.topic.rpartition("/")[2])
            found = message.topic, message.payload, message.properties.user_properties
            self.numbers.append(number if found == self.run.message(number) else -1)


class Run:
    def __init__(self, stack, load, addresses):
        self.stack, self.load, self.addresses = stack, load, addresses
        self.name = uuid.uuid4().hex[:8]
        self.longest_wait = 0.0
        self._payload = os.urandom(load.payload)
        lengths = (
            min(load.properties - at, _LONGEST_TEXT) for at in range(0, load.properties, _LONGEST_TEXT)
        )
        self._properties = tuple(("name", "v" * length) for length in lengths)
        self._prefix = f"{self.name}/{'l/' * _LEVELS}"
        self.subscribers = [
            Subscriber(self, kind, number, addresses[number % len(addresses)])
            for kind in KINDS
            for number in range(getattr(load, kind))
        ]

    def message(self, number):
        return f"{self._prefix}{'t' * self.load.topic}/{number}", self._payload, self._properties

    async def check(self):
        """Every subscriber gets every message whole and once, and so does the bystander."""
        self._echoes = {}
        bystander = await connect(self.addresses[0], f"bystander{self.name}", self._echoed, expiry=1)
        self._publisher = await connect(self.stack.mqtt[0], f"publisher{self.name}")
        try:
            await bystander.subscribe(Subscription(f"echo/{self.name}", 1))
            with suppress(TimeoutError):
                async with asyncio.timeout(PATIENCE):
                    await self._deliver(bystander)
            self._verify()
            await asyncio.wait_for(self._echo(bystander), PATIENCE)
        finally:
            for client in filter(
                None, (bystander, self._publisher, *(subscriber.client for subscriber in self.subscribers))
            ):
                client.drop()
            await asyncio.sleep(0)

    def _verify(self):
        wrong = {}
        for subscriber in self.subscribers:
            has_order = subscriber.copies == 1 and self.load.source in ("live", "hook")
            numbers = subscriber.numbers if has_order else sorted(subscriber.numbers)
            if numbers != sorted([*range(self.load.messages)] * subscriber.copies):
                wrong[subscriber.name] = len(numbers)
        assert not wrong, f"{len(wrong)} subscribers got other messages: {list(wrong.items())[:5]}"

    async def _deliver(self, bystander):
        load, subscribers = self.load, self.subscribers
        away = [subscriber for subscriber in subscribers if load.is_queued and subscriber.kind != "clean"]
        await for_each(subscribers, lambda subscriber: subscriber.connect(3_600 if away else 1))
        if load.source != "retained":
            await for_each(subscribers, Subscriber.subscribe)
        while load.source == "hook" and not all(
            subscriber.is_routed for subscriber in subscribers
        ):  # it needs the route table
            await self._publisher.publish(f"hook/{self._prefix}", qos=1)
            await asyncio.sleep(2)
        await for_each(away, lambda subscriber: subscriber.client.disconnect())
        self._pause()
        await for_each(range(load.messages), self._publish)
        await self._echo(bystander)
        await self.before_return()
        await asyncio.gather(*(subscriber.connect() for subscriber in away))
        if load.source == "retained":
            await for_each(subscribers, Subscriber.subscribe)
        if load.is_slow:
            self._pause()
            for _ in range(10):
                await self._echo(bystander)
            for subscriber in subscribers:
                subscriber.client.resume_reading()
        while not all(subscriber.is_done for subscriber in subscribers):
            await self._echo(bystander)

    async def before_return(self):
        """The messages are routed, and the subscribers of a queue are still offline."""

    def _pause(self):
        for subscriber in self.subscribers if self.load.is_slow else ():
            subscriber.client.pause_reading()

    async def _publish(self, number):
        (topic, payload, pairs), source = self.message(number), self.load.source
        properties = Properties(user_properties=pairs)
        if source == "will":
            will = Will(topic, payload, 1, properties=properties)
            (await connect(self.stack.mqtt[0], f"will{self.name}{number}", will=will)).drop()
        elif source != "inbox":
            prefix = {"delayed": "$delayed/1/", "hook": "hook/"}.get(source, "")
            assert (
                await self._publisher.publish(prefix + topic, payload, 1, source == "retained", properties)
                == 0
            )
        elif not number:
            await asyncio.to_thread(self._fill_inbox)

    def _fill_inbox(self):
        producer = new_producer(self.stack.kafka)
        for topic, payload, pairs in map(self.message, range(self.load.messages)):
            headers = [("qos", b"1"), *property_headers(MessageProperties(user_properties=pairs))]
            producer.produce("tbmq.msg.inbox", payload, topic.encode(), headers=headers)
            assert not producer.flush(PATIENCE)

    async def _echo(self, bystander):
        loop, payload = asyncio.get_running_loop(), b"%d" % len(self._echoes)
        began_at, self._echoes[payload] = loop.time(), asyncio.Event()
        await bystander.publish(f"echo/{self.name}", payload, 1)
        await self._echoes[payload].wait()
        self.longest_wait = max(self.longest_wait, loop.time() - began_at)
        await asyncio.sleep(0.2)

    def _echoed(self, message):
        self._echoes[message.payload].set()


class StoredRun(Run):
    """Its devices return only when the store has their queues."""

    async def before_return(self):
        queued = self.load.is_queued * self.load.devices * self.load.messages
        with closing(open_store(self.stack.store)) as store:
            while store.counts().messages < queued:  # noqa: ASYNC110 - the store has no event
                await asyncio.sleep(1)


def check_memory(stack, *loads):
    at_start = peaks_mib(stack)
    for load in loads:
        uvloop.run(StoredRun(stack, load, stack.mqtt).check())
        growth = {node: peak - at_start[node] for node, peak in peaks_mib(stack).items()}
        print(f"{load}: grown by {growth} MiB")  # noqa: T201
        assert restarted(stack) == []
        assert max(growth.values()) <= GROWTH_MIB
