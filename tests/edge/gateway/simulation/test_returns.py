"""Persistent clients return, move and abandon CONNECTs. The log follows them, and only what differs is written."""

import asyncio
from random import Random

import pytest

from sluicemq.contracts.link.port import Log
from sluicemq.contracts.session_event import Subscribed
from tests.edge.gateway.simulation.cluster import Cluster
from tests.edge.gateway.simulation.network import now
from tests.edge.gateway.simulation.test_subscription_changes import CONFIG, connect, settle, simulated
from tests.edge.gateway.simulation.verdict import violations

NODES = ("gw1", "gw2")
FILTERS = {"a": 0, "b/+": 1, "c": 2}
TOPICS = ("a", "b/1", "c")
DAMAGE = ({}, {"qos": 0}, {"qos": 1}, {"kind": "node"}, {"node": "gw1"}, {"node": "gw2"})


async def subscribed(name, chance, filters):
    cluster = Cluster(chance, CONFIG, NODES)
    client = connect(name, cluster, chance, 10)
    await settle()
    await subscribe(client, filters)
    return cluster, client


async def subscribe(client, filters):
    for filter, qos in filters.items():
        client.change(filter, qos, 0)
    await settle()


async def connack(client):
    async with asyncio.timeout(120):
        while not client.is_connected:  # noqa: ASYNC110 - the time is simulated
            await asyncio.sleep(0.002)


@simulated
async def returning_run(name, seed):
    """Whatever preceded a CONNACK, all that is published after it arrives (I2)."""
    chance = Random(seed)
    cluster, client = await subscribed(name, chance, FILTERS)
    for _ in range(8):
        began_at, node = now(), chance.choice(NODES)
        client.leave()
        if chance.random() < 0.3:
            await settle()
            cluster.alter(name, chance.choice(list(FILTERS)), **chance.choice(DAMAGE))
        cluster.roll_over()
        for _ in range(chance.choice((0, 1, 1, 3))):
            client.connect(node)
            await asyncio.sleep(chance.uniform(0, chance.choice((0.01, 0.1, 0.5))))
            client.leave()
            if chance.random() < 0.3:
                await settle()  # or the abandoned CONNECT could arrive last, and take the session over
                node = chance.choice(NODES)
        client.connect(node)
        await connack(client)
        for topic in TOPICS:
            for qos in (0, 1, 2):
                cluster.publish(topic, qos, retain=chance.random() < 0.25)
        await (subscribe(client, FILTERS) if chance.random() < 0.5 else settle())
        assert client.is_connected
        if found := list(violations(client.sessions[0], cluster.published, began_at)):
            return found
    return []


MORE_SEEDS = [
    pytest.param(range(first, first + 125), marks=pytest.mark.long) for first in range(25, 400, 125)
]


@pytest.mark.parametrize("name", ["device", "app"])
@pytest.mark.parametrize("seeds", [range(25), *MORE_SEEDS], ids=str)
def test_a_resumed_session_misses_nothing(name, seeds):
    for seed in seeds:
        assert returning_run(name, seed) == [], f"seed {seed}"


@pytest.mark.parametrize("name", ["device", "app"])
@pytest.mark.parametrize("has_neighbour", [False, True])
@pytest.mark.parametrize("qos", [0, 1])
@simulated
async def test_a_node_that_is_behind_repeats_nothing_for_a_client_that_moves_to_it(name, has_neighbour, qos):
    chance = Random(1)
    cluster, client = await subscribed(name, chance, {"a": 0})

    async def move(subscriber, node):
        subscriber.leave()
        subscriber.connect(node)
        await settle()

    if has_neighbour:
        neighbour = connect("clean", cluster, chance, 10)
        await settle()
        await move(neighbour, "gw2")
        await subscribe(neighbour, {"a": 0})
    await move(client, "gw2")
    cluster.roll_over()  # The router keeps this route for a while.
    await move(client, "gw1")
    catch_up = cluster.hold_downlink("gw2")
    cluster.publish("a", qos)
    await settle()
    await move(client, "gw2")
    catch_up()
    cluster.publish("a", qos)
    await settle()
    assert [arrival.message for arrival in client.sessions[0].arrivals] == cluster.published


@pytest.mark.parametrize(("name", "count"), [("device", 2), ("app", 2), ("device", 1_300)])
@simulated
async def test_a_return_writes_only_what_differs(name, count):
    filters = {f"f/{number}": 1 for number in range(count)}
    cluster, client = await subscribed(name, Random(1), filters)
    last, arrivals = f"f/{count - 1}", client.sessions[0].arrivals
    cluster.publish(last, 1, retain=True)
    await settle()

    async def written_by_return(node):
        cluster.written.clear()
        arrivals.clear()
        client.connect(node)
        await settle()
        await subscribe(client, filters)
        cluster.publish(last, 0)
        await settle()
        assert [(arrival.qos, arrival.is_copy) for arrival in arrivals] == [(1, True), (0, False)]
        client.leave()
        await settle()
        return cluster.written[Log.SUBSCRIPTIONS], cluster.written[Subscribed]

    client.leave()
    assert await written_by_return("gw1") == (0, 0)
    assert await written_by_return("gw2") == (count, 0)
    cluster.alter(name, last, no_local=True)
    assert await written_by_return("gw2") == (1, 0)
    client.connect("gw1")
    client.leave()
    await settle()
    assert (await written_by_return("gw1"))[1] == 0
    assert await written_by_return("gw1") == (0, 0)
