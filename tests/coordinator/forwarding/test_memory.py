"""Slow clients share small budgets, and still get every message once and in order (I24)."""

import asyncio
from random import Random

import pytest

from edge.mqtt.states import State
from sluicemq.contracts.read_ahead import RESERVED_BYTES
from sluicemq.stores import Limits, open_store
from tests.coordinator.forwarding.harness import Edge
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.seeds import seeds

BUDGET, LARGE = 150_000, 40_000


@pytest.fixture(autouse=True)
def small_pages(world, monkeypatch):
    for name in ("loading.PAGE_BYTES", "paging.PAGE_BYTES", "ranges._SCAN_BYTES"):
        monkeypatch.setattr(f"coordinator.forwarding.{name}", 60_000)
    monkeypatch.setattr("coordinator.forwarding.budget._MOST_PAUSES", 2)
    world.budget.max_bytes = BUDGET


async def connect(edge, names, receive_maximum=10):
    clients = {}
    for name in names:
        await edge.connect(client_id=name, receive_maximum=receive_maximum)
        clients[name] = edge.client
    return clients


def read(edge, client):
    edge.client = client
    client.drain_socket()
    return edge.acknowledge(client.packets())


def check_budgets(world, edge):
    at_edge = [buffer.unsent for buffer in edge.devices._buffers.values()]
    attachments = [attachment for some in world.forwarders[0]._clients.values() for attachment in some]
    for queues in (
        at_edge,
        [[entry[0] for entry in attachment._queue.values()] for attachment in attachments],
    ):
        largest = max((sum(message.memory_bytes for message in queue) for queue in queues), default=0)
        distinct = {
            id(message.value if message.digest else message.headers): message
            for queue in queues
            for message in queue
        }
        assert (
            sum(message.memory_bytes for message in distinct.values()) - largest
            <= BUDGET + len(queues) * RESERVED_BYTES
        )


@pytest.mark.parametrize("seed", seeds(8))
async def test_nothing_is_lost_or_repeated_whatever_is_evicted_trimmed_or_moved(world, tmp_path, seed):
    chance = Random(seed)
    world.store.close()
    world.store = open_store(f"sqlite:///{tmp_path}/store.db", limits=Limits(15))
    world.move_partition()
    edge = Edge(world, max_queued=chance.choice([12, 1_000]), is_local=seed % 2, memory=4 * BUDGET)
    expected, received = ({name: [] for name in "abcdef"} for _ in range(2))

    def publish(name, count, *, is_connected=True):
        for _ in range(count):
            padding = chance.choice([0, 5_000, LARGE])
            others = [
                message
                for message in expected
                if message != name and (is_connected or len(expected[message]) < 15)
            ]
            world.companions = [attachment for attachment in others if seed > 2 and chance.random() < 0.3]
            payloads = world.route(1, chance.choice([1, 2]), client_id=name, padding=padding)
            for recipient in (name, *world.companions):
                expected[recipient] += payloads
            world.companions = world.companions[1:]  # another generation has other lists
            if chance.random() < 0.2:  # the router repeats one
                world.route(1, first=int(chance.choice(expected[name]).rstrip(b"\0")), client_id=name)

    for name in expected:
        publish(name, 15 - len(expected[name]), is_connected=False)
    world.sink(chance.randrange(50, 150))
    clients = await connect(edge, expected, chance.choice([1, 3]))
    for _ in range(200):
        name, step = chance.choice("abcdef"), chance.randrange(12)
        if step == 0:
            world.move_partition()
        elif step == 1:
            world.sink()
        elif step < 6:
            publish(name, chance.randrange(4))
        else:
            clients[name].fills_socket = chance.random() < 0.5
            received[name] += read(edge, clients[name])
        await world.run(chance.randrange(8))
        check_budgets(world, edge)
    for _ in range(2_000):
        if received != expected:
            await world.run(3)
            for name, client in clients.items():
                received[name] += read(edge, client)
    assert received == expected
    assert next(edge.devices._attachments) > len(clients), "nothing was evicted"
    assert (world.budget.total, edge.memory.read_ahead.total) == (0, 0)


async def test_properties_count_towards_a_clients_window(world):
    edge = Edge(world, max_bytes=100_000)
    for number in range(50):
        world.append(b"c", b"%d" % number, [("large", bytes(LARGE)), *message_headers((0, number))])
    await edge.connect(receive_maximum=1)
    assert sum(len(record.value) for record in world.written if record.topic == edge.downlink) < 4 * LARGE
    assert await edge.drain() == [b"%d" % number for number in range(50)]


async def test_what_only_the_store_still_has_is_delivered(world, edge):
    expected = world.route(20, padding=LARGE)
    world.sink()
    world.move_partition()
    world.log_start = len(world.log)
    await edge.connect()
    assert await edge.drain() == expected


async def test_a_slow_fleets_broadcast_takes_the_room_of_one_message(world):
    edge = Edge(world, memory=4 * LARGE)
    clients = await connect(edge, "abcdefgh")
    for name, client in clients.items():
        client.fills_socket = True
        world.route(1, first=0, client_id=name, padding=LARGE)
    await edge.connect(client_id="bystander")
    assert world.route(1, client_id="bystander", padding=LARGE) == await edge.drain()
    payloads = [client.core.data_to_send()[-1] for client in clients.values()]
    assert len(set(map(id, payloads))) == 1


async def test_clients_that_do_not_read_give_way_and_keep_their_messages(world, monkeypatch):
    monkeypatch.setattr("edge.gateway.delivery.large_writes._STALL", 0.01)
    edge = Edge(world, memory=4 * LARGE)
    stuck, queued = await connect(edge, "ab"), {}
    for name, client in stuck.items():
        client.fills_socket = True
        queued[name] = world.route(1, client_id=name, padding=LARGE)
    await edge.connect()
    assert world.route(1) == await edge.drain()
    assert edge.counters.disconnected_slow == 0
    expected = world.route(1, padding=LARGE)
    async with asyncio.timeout(60):
        while not (payloads := await edge.drain()):
            pass
    assert payloads == expected
    assert [attachment.core.state for attachment in stuck.values()] == [State.CLOSED, State.CONNECTED]
    edge.client = stuck["a"]
    await edge.connect(await edge.disconnect(), client_id="a")
    assert await edge.drain() == queued["a"]
