"""A backlog is the same whether the log's end comes from memory or from Kafka."""

from random import Random

import pytest

from tests.coordinator.forwarding.harness import Edge
from tests.seeds import seeds


async def returned(edge):
    await edge.connect()
    payloads = await edge.drain()
    await edge.disconnect()
    return payloads


async def test_an_attach_reads_no_other_clients_records(world):
    world.recent_bytes = 1 << 20
    world.move_partition()
    stored = world.route(3)
    world.sink()
    world.route(200, client_id="other")
    recent = world.route(2)
    assert (await returned(Edge(world)), world.reread) == (stored + recent, 0)


@pytest.mark.parametrize("seed", seeds(10))
async def test_each_message_arrives_once_however_far_the_sink_is_behind(world, seed):
    edge, chance, owed, count = Edge(world), Random(seed), [], 0
    for _ in range(40):
        step = chance.choices(["own", "other", "replay", "sink", "move", "return"], [4, 3, 2, 2, 1, 3])[0]
        if step == "own":
            owed += world.route(size := chance.randrange(6))
            count += size
        elif step == "other":
            world.route(size := chance.randrange(20), client_id="other")
            count += size
        elif step == "replay":
            world.route(count // 2, first=0)
        elif step == "sink":
            world.sink()
        elif step == "move":
            world.move_partition(has_store=chance.random() < 0.7)
        else:
            assert await returned(edge) == owed
            owed = []
