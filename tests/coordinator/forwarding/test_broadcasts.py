"""A broadcast crosses a downlink once, and other clients pass it (I25)."""

from random import Random

import pytest

from edge.gateway.delivery.devices import turns
from sluicemq.contracts.sharing import Sharing
from sluicemq.kafka_io.recipient_lists import RecipientLists
from tests.coordinator.forwarding import harness
from tests.coordinator.forwarding.harness import Edge
from tests.coordinator.forwarding.test_memory import connect, read
from tests.seeds import seeds

FLEET = [f"d{number}" for number in range(60)]


@pytest.fixture(autouse=True)
def long_lists(world, monkeypatch):
    monkeypatch.setattr(harness, "LISTS", RecipientLists(1, Sharing(2, 25)))
    world.companions = FLEET


async def drain(edge, clients):
    received = []
    for edge.client in clients.values():
        received.append(await edge.drain())
    return received


def forwarded(edge):
    return sum(len(record.value) for record in edge.world.written if record.topic == edge.downlink)


@pytest.mark.integration
@pytest.mark.parametrize("source", ["live", "log", "store"])
async def test_devices_that_read_at_different_times_share_one_transfer(world, source):
    edge = Edge(world, max_bytes=300_000, memory=8 << 20)
    world.budget.max_bytes = 2 << 20
    clients = await connect(edge, FLEET, 1) if source == "live" else {}
    chunks = world.route(4, padding=200_000)
    if source == "store":
        world.sink()
    assert await drain(edge, clients or await connect(edge, FLEET, 1)) == [chunks] * len(FLEET)
    assert forwarded(edge) < 5 * 200_000
    assert next(edge.devices._attachments) == len(FLEET), "a queue was evicted"
    assert (world.budget.total, edge.memory.read_ahead.total) == (0, 0)


async def test_an_edge_without_the_payload_gets_it_again(world, edge):
    cache, chunks = edge.devices._streams._payloads, world.route(1, padding=100_000)
    for name in FLEET[:3]:
        assert await drain(edge, await connect(edge, [name])) == [chunks]
        cache.use(name.encode(), b"", cache.max_bytes)
    assert forwarded(edge) // 100_000 == 3


@pytest.mark.integration
async def test_a_later_message_for_one_client_passes_a_broadcast(world, edge, monkeypatch):
    monkeypatch.setattr(turns, "_SLICE", -1)
    monkeypatch.setattr("coordinator.forwarding.stream.PAGE_BYTES", 1_000)
    clients = await connect(edge, [*FLEET, "bystander"])
    broadcasts = world.route(3)
    world.companions = ()
    own = world.route(1, client_id="bystander")
    await world.run(5)
    assert read(edge, clients.pop("bystander")) == own
    assert sum(bool(client.core.in_flight) for client in clients.values()) < 5
    await world.run(200)
    assert await drain(edge, clients) == [broadcasts] * len(FLEET)


@pytest.mark.parametrize("seed", seeds(4))
async def test_changing_lists_keep_their_order_among_single_messages(world, monkeypatch, seed):
    """Pages are small, so recipients leave and join a list's queue at different times. Two have a second edge."""
    monkeypatch.setattr("coordinator.forwarding.stream.PAGE_BYTES", 1_500)
    monkeypatch.setattr("coordinator.forwarding.deferred.MAX_BYTES", 30_000)
    chance, edges = Random(seed), [Edge(world, is_local=seed % 2), Edge(world, "gw2")]
    expected = {name: [] for name in FLEET[:12]}
    clients = await connect(edges[0], expected)
    for number in range(150):
        first, *world.companions = chance.choice([FLEET[:12]] * 4 + [FLEET[3:8], [chance.choice(FLEET[:12])]])
        payloads = world.route(1, client_id=first)
        for name in (first, *world.companions):
            expected[name] += payloads
        if number in (40, 90):
            edges[1].open(client_id=FLEET[number // 10])
        elif chance.random() < 0.02:
            world.move_partition()
        await world.run(chance.choice([0, 1, 1, 2, 20]))
    await world.run(500)
    for buffer in edges[1].devices._buffers.values():
        assert [message.value for message in buffer.unsent] == expected[buffer.client_id]
    assert await drain(edges[0], clients) == list(expected.values())
