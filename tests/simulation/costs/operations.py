"""The operations whose costs are counted. Each has a new cluster of two gateways, as `sluicemq up` starts them.

The load has a fixed pace, and the count a fixed duration, so that the idle cluster's work always has the same share.
"""

import asyncio
import io
import sys
from collections import Counter
from functools import partial

from edge.client import Client, new_session
from edge.mqtt.packets import Connect, Subscription, Will
from tests.simulation.cluster import Cluster, Layout
from tests.simulation.costs.meter import counting
from tests.simulation.machine import system
from tests.simulation.machine.scheduler import scheduler

_STARTED_AT = scheduler.now
_APPLICATION = "backend"
_PAYLOAD = bytes(128)
_TICK = 0.1
_PAIRS, _BURST, _BURSTS = 50, 10, 10
_MEMBERS = 5
_SENSORS = 5_000
_DEVICES, _DEVICES_PER_TICK = 500, 25
_SINK_SECONDS, _ROLLOVER_SECONDS = 1.0, 5.0
_WARM_UP_AT, _LAST_ROLLOVER_AT, _COUNT_AT = 30.0, 35.0, 102.5
"""Seconds since the cluster's start. The router then has all subscriptions, and periodic work has a fixed phase."""
_MESSAGE_SECONDS, _FLEET_SECONDS = 4.0, 5.0


class _Scene:
    """An operation's clients, and its count."""

    def __init__(self, cluster):
        self.first, self.second = cluster.addresses.values()
        self.received = Counter()
        self.work = None
        self.sink = cluster.components["sink"].process
        self._router = cluster.components["router"].process.router

    async def connect(self, gateway, client_id, *, is_persistent=False, will=None):
        packet = Connect(client_id, clean_start=not is_persistent, keep_alive=600, will=will)
        session = new_session() if is_persistent else None
        return await Client.connect(gateway.host, gateway.port, packet, self._receive, session)

    async def subscribe(self, client_id, subscription, *, is_persistent=False):
        client = await self.connect(self.second, client_id, is_persistent=is_persistent)
        await client.subscribe(subscription)

    async def count(self, seconds, ticks):
        """Begin each list of actions at its tick. All must be done in time."""
        await _until(_LAST_ROLLOVER_AT)
        self._router.rollover_seconds = None
        await _until(_COUNT_AT)
        self.received.clear()
        with counting() as self.work:
            end, begun = asyncio.create_task(asyncio.sleep(seconds)), []
            for actions in ticks:
                begun += [asyncio.ensure_future(action()) for action in actions]
                await asyncio.sleep(_TICK)
            await end
        return [future.result() for future in begun]

    async def count_messages(self, publishers, qos, ticks):
        """`ticks` has the numbers of the publishers that send a message then. Returns how many those were."""
        publish = [
            partial(client.publish, f"readings/{number}", _PAYLOAD, qos)
            for number, client in enumerate(publishers)
        ]
        await _until(_WARM_UP_AT)
        await asyncio.gather(*(first_message() for first_message in publish))  # It fills the caches.
        await self.count(_MESSAGE_SECONDS, [[publish[number] for number in tick] for tick in ticks])
        sent = Counter(f"readings/{number}" for tick in ticks for number in tick)
        assert self.received == sent, f"{self.received.total()} of {sent.total()} messages have arrived"
        return sent.total()

    async def count_bursts(self, qos=1, *, is_persistent=False):
        publishers = [
            await self.connect(self.first, f"publisher-{number}", is_persistent=is_persistent)
            for number in range(_PAIRS)
        ]
        return await self.count_messages(publishers, qos, [sorted([*range(_PAIRS)] * _BURST)] * _BURSTS)

    def _receive(self, message):
        self.received[message.topic] += 1


async def _until(seconds):
    left = _STARTED_AT + seconds - scheduler.now
    assert left > 0, f"the preparation has taken over {seconds:g} s"
    await asyncio.sleep(left)


def _in_ticks(items, size):
    return [items[first : first + size] for first in range(0, len(items), size)]


async def _idle(scene):
    await scene.count(60, [])
    return 60


async def _to_pairs(scene, *, is_persistent, qos=1):
    for number in range(_PAIRS):
        subscription = Subscription(f"readings/{number}", qos)
        await scene.subscribe(f"subscriber-{number}", subscription, is_persistent=is_persistent)
    return await scene.count_bursts(qos, is_persistent=qos == 2)


async def _to_a_group(scene):
    for number in range(_MEMBERS):
        await scene.subscribe(f"member-{number}", Subscription("$share/workers/readings/+", 1))
    return await scene.count_bursts()


async def _to_an_application(scene):
    await scene.subscribe(_APPLICATION, Subscription("readings/+", 1), is_persistent=True)
    sensors, ticks = [], _in_ticks(range(_SENSORS), _PAIRS * _BURST)
    for tick in ticks:
        sensors += await asyncio.gather(*(scene.connect(scene.first, f"sensor-{number}") for number in tick))
    return await scene.count_messages(sensors, 1, ticks)


async def _join(scene, number):
    """CONNECT with a will, a SUBSCRIBE with two filters, and a retained status."""
    gateway, status = (scene.first, scene.second)[number % 2], f"fleet/{number}/status"
    will = Will(status, b"offline", qos=1, retain=True)
    device = await scene.connect(gateway, f"device-{number}", is_persistent=True, will=will)
    await asyncio.gather(
        device.subscribe(Subscription(f"fleet/{number}/commands/#", 1), Subscription("fleet/all", 1)),
        device.publish(status, b"online", qos=1, retain=True),
    )
    return device


async def _drop(device):
    device.drop()


async def _count_fleet(scene, actions):
    await scene.count(_FLEET_SECONDS, _in_ticks(actions, _DEVICES_PER_TICK))
    return len(actions)


async def _joined_fleet(scene):
    return await asyncio.gather(*(_join(scene, number) for number in range(_DEVICES)))


async def _arrival(scene):
    return await _count_fleet(scene, [partial(_join, scene, number) for number in range(_DEVICES)])


async def _arrival_behind_the_sink(scene):
    """The store lacks 5,000 messages of another device, which are over a minute old."""
    scene.sink.freeze()
    await scene.subscribe("subscriber", Subscription("readings/0", 1), is_persistent=True)
    publisher = await scene.connect(scene.first, "publisher")
    for _ in range(_BURSTS):
        await asyncio.gather(*(publisher.publish("readings/0", _PAYLOAD, 1) for _ in range(_PAIRS * _BURST)))
    return await _arrival(scene)


async def _lost_link(scene):
    return await _count_fleet(scene, [partial(_drop, device) for device in await _joined_fleet(scene)])


async def _return(scene):
    for device in await _joined_fleet(scene):
        device.drop()
    return await _arrival(scene)


OPERATIONS = {
    "An idle second": _idle,
    "A message to a clean session": partial(_to_pairs, is_persistent=False),
    "A message to a DEVICE": partial(_to_pairs, is_persistent=True),
    "A message from 5,000 devices to one APPLICATION": _to_an_application,
    "A message to a share group": _to_a_group,
    "A message at persistent QoS 2": partial(_to_pairs, is_persistent=True, qos=2),
    "A device arrives": _arrival,
    "It arrives while the sink is behind": _arrival_behind_the_sink,
    "Its link drops": _lost_link,
    "It returns unchanged": _return,
}


def measure(operation, seed):
    """The `Work` of an operation's load, and how often that did the operation. An interpreter can do this once."""
    system.reseed(seed)
    sys.stdout = io.StringIO()  # Nodes announce their addresses there.
    layout = Layout(
        gateways=2,
        edges=0,
        settings={"application_clients": _APPLICATION},
        sink_seconds=_SINK_SECONDS,
        rollover_seconds=_ROLLOVER_SECONDS,
    )
    cluster = Cluster(layout)
    cluster.start()
    scene = _Scene(cluster)
    times = asyncio.run(OPERATIONS[operation](scene))
    assert not cluster.crashes, cluster.crashes
    return scene.work, times
