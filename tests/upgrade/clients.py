"""What clients leave with one release, and expect to find with the next."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager

from edge.mqtt.packets import Connect, PubAck, PubComp, Publish, PubRec, PubRel, Will
from edge.mqtt.properties import Properties
from tests.live.device import V3_1_1, V5, Device, numbered
from tests.live.raw import raw_connection

DEVICE, APPLICATION = "device", "application"
"""The user names of the two client types. They need no password."""
PACKET_ID = 9
DAY = 86_400
DELAY = 30
"""Seconds. They outlast the stop of the gateway, and hardly the start of the next release."""


@asynccontextmanager
async def session(gateway, client_id, user_name=DEVICE, version=V3_1_1, **fields):
    """Connect with a persistent session."""
    if version == V5:
        fields["properties"] = Properties(session_expiry_interval=DAY)
    fields = {"clean_start": False, "keep_alive": 0, "user_name": user_name} | fields
    async with raw_connection(gateway, version, client_id, **fields) as raw:
        yield Device(raw)


def visit(gateway, user_name=DEVICE, **fields):
    """Connect with a clean session."""
    return session(gateway, None, user_name, clean_start=True, **fields)


async def publish(client, topic, payloads, qos=2, **fields):
    """Publish one after the other, and complete each exchange."""
    for payload in payloads:
        client.raw.send(Publish(topic, payload.encode(), qos, packet_id=PACKET_ID, **fields))
        if qos == 1:
            assert await client.next() == PubAck(PACKET_ID)
            continue
        assert await client.next() == PubRec(PACKET_ID)
        client.raw.send(PubRel(PACKET_ID))
        assert await client.next() == PubComp(PACKET_ID)


async def is_accepted(gateway, user_name, password):
    async with raw_connection(gateway) as raw:
        raw.send(Connect("login", user_name=user_name, password=password))
        return (await raw.packet())[3] == 0


class Queues:
    """Offline sessions of each kind, which all wait for the messages of one topic, and a retained value."""

    TOPIC = "queue"
    PUBLISHER = "publisher"
    """This client may have sent a PUBREL without getting an answer."""
    FIRST = numbered("queued", 10)
    SUBSCRIBERS = (
        ("sleeper", DEVICE, TOPIC),
        ("reader", APPLICATION, TOPIC),
        ("member", DEVICE, f"$share/devices/{TOPIC}"),
        ("worker", APPLICATION, f"$share/applications/{TOPIC}"),
        # From 32 recipients on, a release may write one record with a list of them.
        *((f"fleet-{number}", DEVICE, "queue") for number in range(32)),
    )

    @classmethod
    async def fill(cls, gateway):
        async def subscribe(client_id, user_name, filter):
            async with session(gateway, client_id, user_name) as client:
                await client.subscribe(filter)
                await client.leave()

        await asyncio.gather(*(subscribe(*subscriber) for subscriber in cls.SUBSCRIBERS))
        async with visit(gateway) as publisher, visit(gateway, version=V5) as expiring:
            await publish(publisher, "state/kept", ["replaced", "retained"], retain=True)
            await publish(publisher, "state/cleared", ["cleared", ""], retain=True)
            await publish(publisher, cls.TOPIC, cls.FIRST[:5], 1)
            await publish(
                expiring, cls.TOPIC, cls.FIRST[5:], properties=Properties(message_expiry_interval=DAY)
            )

    @classmethod
    async def check(cls, gateway, payloads):
        """Each session gets exactly `payloads`, in their order, and then a new message."""

        async def receive(client_id, user_name, _filter):
            async with session(gateway, client_id, user_name) as client:
                assert client.session_present, client_id
                assert await client.take(len(payloads)) == payloads, client_id
                await drained.wait()
                assert await client.take(1) == ["new"], client_id

        async def publish_new():
            await drained.wait()
            async with session(gateway, cls.PUBLISHER) as publisher:
                publisher.raw.send(PubRel(PACKET_ID))
                assert await publisher.next() == PubComp(PACKET_ID)
                await publish(publisher, cls.TOPIC, ["new"])

        drained = asyncio.Barrier(len(cls.SUBSCRIBERS) + 1)
        await asyncio.gather(publish_new(), *(receive(*subscriber) for subscriber in cls.SUBSCRIBERS))
        async with visit(gateway) as subscriber, visit(gateway) as publisher:
            await subscriber.subscribe("state/#", 1)
            assert await subscriber.take(1) == ["retained"]
            await publish(publisher, "state/kept", ["new"])
            assert await subscriber.take(1) == ["new"]


class Exchanges:
    """A sender that has released no message, and receivers that have completed none.

    A receiver has answered only its first message, with PUBREC. The third has QoS 1.
    """

    def __init__(self, topic):
        self.topic = topic
        self.packet_ids = {}
        """Of the three deliveries, by the receiver's user name."""

    def _receiver(self, gateway, user_name):
        return session(gateway, f"{self.topic}-{user_name}", user_name)

    def _sender(self, gateway):
        return session(gateway, f"{self.topic}-sender")

    @asynccontextmanager
    async def open(self, gateway):
        """The clients stay connected in this block."""
        async with AsyncExitStack() as connected:
            receivers = {}
            for user_name in (DEVICE, APPLICATION):
                receivers[user_name] = await connected.enter_async_context(self._receiver(gateway, user_name))
                await receivers[user_name].subscribe(self.topic)
            sender = await connected.enter_async_context(self._sender(gateway))
            for packet_id in (1, 2):
                sender.raw.send(Publish(self.topic, b"%d" % packet_id, 2, packet_id=packet_id))
                assert await sender.next() == PubRec(packet_id)
            await publish(sender, self.topic, ["3"], 1)
            for user_name, receiver in receivers.items():
                packet_ids = self.packet_ids[user_name] = [(await receiver.next()).packet_id for _ in "123"]
                receiver.raw.send(PubRec(packet_ids[0]))
                assert await receiver.next() == PubRel(packet_ids[0])
            yield

    async def finish(self, gateway):
        async with self._sender(gateway) as sender:
            assert sender.session_present
            sender.raw.send(Publish(self.topic, b"2", 2, dup=True, packet_id=2))
            assert await sender.next() == PubRec(2)
            for packet_id in (1, 2):
                sender.raw.send(PubRel(packet_id))
                assert await sender.next() == PubComp(packet_id)
            sender.raw.send(Publish(self.topic, b"4", 2, packet_id=2))
            assert await sender.next() == PubRec(2)
        for user_name, (first, second, third) in self.packet_ids.items():
            async with self._receiver(gateway, user_name) as receiver:
                assert receiver.session_present
                assert await receiver.next() == PubRel(first), user_name
                assert await receiver.next() == Publish(self.topic, b"2", 2, dup=True, packet_id=second)
                assert await receiver.next() == Publish(self.topic, b"3", 1, dup=True, packet_id=third)
                # A duplicate would arrive before this message.
                assert (await receiver.next()).payload == b"4", user_name
                receiver.raw.send(PubComp(first))
                receiver.raw.send(PubRec(second))
                assert await receiver.next() == PubRel(second)


class Burst:
    """QoS 2 messages that the gateway is working on when it ends. The sender does not know which of them it has."""

    TOPIC = "burst"
    PAYLOADS = numbered("burst", 50)

    @classmethod
    @asynccontextmanager
    async def prepare(cls, gateway):
        """Yield the sender."""
        async with session(gateway, "burst-receiver") as receiver:
            await receiver.subscribe(cls.TOPIC)
            await receiver.leave()
        async with session(gateway, "burst-sender") as sender:
            yield sender

    @classmethod
    def send(cls, sender, packet_ids, *, dup=False):
        for packet_id in packet_ids:
            payload = cls.PAYLOADS[packet_id - 1].encode()
            sender.raw.send(Publish(cls.TOPIC, payload, 2, retain=True, dup=dup, packet_id=packet_id))

    @classmethod
    async def begin(cls, sender):
        """Return while messages are unanswered."""
        for packet_id in range(1, 41):
            cls.send(sender, [packet_id])
            await asyncio.sleep(0.001)
        assert await sender.next() == PubRec(1)
        cls.send(sender, range(41, len(cls.PAYLOADS) + 1))

    @classmethod
    async def finish(cls, gateway):
        packet_ids = range(1, len(cls.PAYLOADS) + 1)
        async with session(gateway, "burst-sender") as sender, session(gateway, "burst-receiver") as receiver:
            cls.send(sender, packet_ids, dup=True)
            assert [await sender.next() for _ in packet_ids] == list(map(PubRec, packet_ids))
            for packet_id in packet_ids:
                sender.raw.send(PubRel(packet_id))
                assert await sender.next() == PubComp(packet_id)
            await publish(sender, cls.TOPIC, ["new"])
            assert await receiver.take(len(cls.PAYLOADS) + 1) == [*cls.PAYLOADS, "new"]


class Timers:
    """A delayed message and wills, which an offline session waits for."""

    PAYLOADS = ("delayed", "delayed will of a connected client", "delayed will of a lost client", "will")

    def __init__(self, topic):
        self.topic = topic

    def _watcher(self, gateway):
        return session(gateway, f"{self.topic}-watcher")

    def _with_will(self, gateway, payload, delay):
        will = Will(self.topic, payload.encode(), 2, properties=Properties(will_delay_interval=delay))
        return session(gateway, f"{self.topic}-{payload}", version=V5, will=will)

    @asynccontextmanager
    async def set(self, gateway):
        """Two clients with wills stay connected in this block."""
        delayed, of_connected, of_lost, will = self.PAYLOADS
        async with self._watcher(gateway) as watcher:
            await watcher.subscribe(self.topic)
            await watcher.leave()
        async with self._with_will(gateway, of_lost, DELAY) as lost:
            await publish(lost, f"$delayed/{DELAY}/{self.topic}", [delayed])
        async with self._with_will(gateway, of_connected, 5), self._with_will(gateway, will, 0):
            yield

    async def check(self, gateway):
        async with self._watcher(gateway) as watcher, visit(gateway) as publisher:
            assert tuple(sorted(await watcher.take(len(self.PAYLOADS)))) == self.PAYLOADS
            await publish(publisher, self.topic, ["new"])
            assert await watcher.take(1) == ["new"]
