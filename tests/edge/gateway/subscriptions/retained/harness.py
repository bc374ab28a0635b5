"""One client on an edge, linked to a coordinator's retained messages."""

import asyncio

from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.subscriptions.retained.service import RetainedDelivery
from edge.mqtt import packets
from sluicemq.telemetry.counters import Counters
from tests.coordinator.retained.fakes import FakeCoordinator, settle
from tests.edge.gateway.delivery.devices.client import FakeConnection
from tests.links import FakeLink


class Client(FakeConnection):
    def __init__(self, receive_maximum=10):
        super().__init__(receive_maximum=receive_maximum)
        self.is_congested = self.is_persistent = False
        self.handle = self.outflow = self.wants_more = self.feed = None

    def send_first(self, progress):
        """It sends no packet that would wait."""

    def postpone_answer(self, _answer, **_):
        return False

    def disconnect_soon(self, reason):
        self.disconnect(reason)

    def taken(self):
        """Acknowledge the copies that have arrived, and return their payloads."""
        copies = [packet for packet in self.packets() if isinstance(packet, packets.Publish)]
        assert all(packet.retain for packet in copies)
        for packet in copies:
            if packet.qos:
                list(self.answer(packets.PubAck(packet.packet_id)))
                if self.wants_more:
                    self.wants_more()
        return [int(packet.payload) for packet in copies]


class Setting:
    def __init__(self, count=0, *, receive_maximum=10, is_remote=False, partitions=1):
        self.client, self.coordinator = Client(receive_maximum), FakeCoordinator(partitions=partitions)
        self.link = FakeLink(self.coordinator.services, is_remote=is_remote)
        self.local, self.counters = LocalSubscriptions(), Counters()
        self.acknowledged, self.probes = [], []
        self.delivery = RetainedDelivery(
            self.link, self.local, self.counters, lambda: self.probes.append(1), lambda *_: None
        )
        self.order = self.delivery.order
        for number in range(count):
            self.retain(f"t/{number}", number)

    def retain(self, *arguments, **options):
        self.coordinator.retain(*arguments, **options)

    def subscribe(self, *filters, handling=0, qos=1, **options):
        pending = self.delivery.begin(self.client)
        for position, filter in enumerate(filters):
            wanted = packets.Subscription(filter, qos, retain_handling=handling)
            self.delivery.add_filter(
                pending, position, wanted, is_new=not self.local.holds(self.client, filter)
            )
            self.local.add(self.client, filter, Subscription(qos, **options))
        return pending

    def durable(self, pending, name="it", *reasons):
        self.delivery.durable(pending, reasons or [1] * 250, lambda: self.acknowledged.append(name))

    def unsubscribe(self, filter):
        self.local.remove(self.client, filter)
        self.delivery.ended(self.client, filter)

    def change_coordinator(self):
        """The new one walks the topics in another order."""
        self.coordinator = FakeCoordinator(reversed(self.coordinator.log))
        self.coordinator.appender.appended.clear()
        self.link.change_coordinator(self.coordinator.services)

    async def run(self):
        """Let all queries through the barrier."""
        await settle()
        while self.coordinator.barrier.held:
            self.coordinator.barrier.open()
            await settle()

    async def begin(self, *filters, **options):
        self.durable(self.subscribe(*filters, **options))
        await self.run()

    async def subscribed(self, *filters, **options):
        await self.begin(*filters, **options)
        return self.client.taken()

    async def rest(self):
        """All remaining copies."""
        came = []
        async with asyncio.timeout(30):
            while self.client.wants_more is not None:
                came += self.client.taken()
                self.coordinator.barrier.open()
                await asyncio.sleep(0)
        return came + self.client.taken()
