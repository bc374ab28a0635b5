"""A backlog is the same whether the log's end comes from memory or from Kafka."""

import tracemalloc
from random import Random

import pytest

from coordinator.forwarding.recent_records import RecentRecords
from sluicemq.contracts.persisted_record import decode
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


@pytest.mark.parametrize("payload_bytes", [10, 3_000, 100_000])
def test_the_records_take_no_more_memory_than_their_bound(payload_bytes):
    bound = 4 << 20
    recent, most = RecentRecords(0, bound), 0
    tracemalloc.start()
    try:
        for offset in range(2 * bound // (payload_bytes + 300)):
            recent.add([as_read_from_kafka(offset, payload_bytes)])
            most = max(most, tracemalloc.get_traced_memory()[0])
    finally:
        tracemalloc.stop()
    assert bound / 2 < most < bound * 1.1
    assert recent.of("device")[-1] == as_read_from_kafka(offset, payload_bytes)


def as_read_from_kafka(offset, payload_bytes):
    """The client library makes new objects for each header's name and value."""
    text = f"client-id=sensor node=gw1 protocol=5 qos=1 retain=0 topic=a/b id=0:{offset} filter=a/#"
    pairs = [pair.split("=") for pair in text.split()]
    return decode(offset, b"device", bytes(payload_bytes), [(name, value.encode()) for name, value in pairs])
