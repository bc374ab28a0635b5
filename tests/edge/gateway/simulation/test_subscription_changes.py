"""Clients change overlapping filters and their QoS, and reconnect, while retained and live messages are in transit."""

import asyncio
import functools
from itertools import pairwise
from random import Random

import pytest

from edge.gateway.matching import history
from edge.gateway.settings.config import GatewayConfig
from edge.gateway.subscriptions.retained import reading
from tests.edge.gateway.simulation.cluster import Cluster
from tests.edge.gateway.simulation.network import SimulatedLoop, now
from tests.edge.gateway.simulation.subscriber import Subscriber
from tests.edge.gateway.simulation.verdict import violations

TOPICS, FILTERS = ("a/b", "a/d", "c"), ("a/b", "a/#", "+/b", "#")
CLIENTS = ("clean", "device", "app")
ROUNDS, STEPS = 4, 30
SETTLING_SECONDS = 3_600
CONFIG = GatewayConfig(node="gw1", kafka="simulated:1", application_clients="app", keep_alive_max=65_535)


def simulated(scenario):
    """Run a coroutine function in simulated time. An exception in a callback fails it."""

    @functools.wraps(scenario)
    def run(*arguments, **named):
        errors = []
        with asyncio.Runner(loop_factory=SimulatedLoop) as runner:
            runner.get_loop().set_exception_handler(lambda _, context: errors.append(context))
            try:
                return runner.run(scenario(*arguments, **named))
            finally:
                if errors:
                    raise AssertionError(f"{arguments}: {errors[0]['message']}") from errors[0].get(
                        "exception"
                    )

    return run


async def settle():
    await asyncio.sleep(SETTLING_SECONDS)


def connect(name, cluster, chance, window):
    return Subscriber(name, cluster, chance, is_persistent=name != "clean", window=window)


@simulated
async def random_run(seed):
    chance, found = Random(seed), []
    cluster = Cluster(chance, CONFIG)
    clients = [connect(name, cluster, chance, chance.choice((1, 2, 10))) for name in CLIENTS]
    levels = chance.choice([(0, 1, 2), (1, 2), (2,)])

    def publish():
        cluster.publish(chance.choice(TOPICS), chance.choice(levels), retain=chance.random() < 0.25)

    def change():
        qos, retain_handling = chance.choice((None, None, 0, 0, 1, 2)), chance.choice((0, 0, 2))
        chance.choice(clients).change(chance.choice(FILTERS), qos, retain_handling)

    steps = publish, change, lambda: chance.choice(clients).reconnect(), cluster.roll_over, cluster.probe
    await settle()
    for _ in range(ROUNDS):
        began_at, pace = now(), chance.choice((0.02, 0.1, 0.5))
        for step in chance.choices(steps, (15, 10, chance.choice((0, 3)), 1, 1), k=STEPS):
            step()
            await asyncio.sleep(chance.uniform(0, pace))
        await settle()
        assert all(client.is_connected for client in clients), seed
        for session in (session for client in clients for session in client.sessions):
            found += [
                (kind, session.name, what) for kind, what in violations(session, cluster.published, began_at)
            ]
    return found


MORE_SEEDS = [
    pytest.param(range(first, first + 230), marks=pytest.mark.long) for first in range(80, 1_000, 230)
]


@pytest.mark.parametrize("seeds", [range(80), (1_095, 1_203), *MORE_SEEDS], ids=str)
def test_nothing_is_lost_repeated_or_reordered(seeds):
    for seed in seeds:
        assert random_run(seed) == [], f"seed {seed}"


@simulated
async def racing_run(seed):
    """Persistent clients subscribe to a topic whose retained value keeps changing, and reconnect at once."""
    chance = Random(seed)
    cluster = Cluster(chance, CONFIG)
    clients = [connect(name, cluster, chance, chance.choice((1, 10))) for name in ("device", "app")]
    bystander = connect("clean", cluster, chance, 10)
    await settle()
    for topic in TOPICS:
        bystander.change(topic, 0, 2)
    for qos, topic in enumerate(TOPICS):
        pace = chance.choice((0.02, 0.1, 0.5))
        for step in range(12):
            cluster.publish(topic, 2, retain=True)
            cluster.roll_over()
            for client in clients:
                if step == 3:
                    client.change(topic, qos, 0)
                elif step > 3 and chance.random() < 0.4:
                    client.reconnect()
                elif step > 3 and chance.random() < 0.1:
                    client.change(topic, qos, 0)
            await asyncio.sleep(chance.uniform(0, pace))
        await settle()
    sessions = [client.sessions[0] for client in clients]
    return [
        (kind, session.name, what)
        for session in sessions
        for kind, what in violations(session, cluster.published, 0)
    ]


def test_retained_values_stay_in_order_across_reconnects():
    for seed in range(80):
        assert racing_run(seed) == [], f"seed {seed}"


@simulated
async def alternating_run(seed):
    """Each client adds a filter at QoS 2 before it lowers the previous one, so that one always has that QoS."""
    chance = Random(seed)
    cluster = Cluster(chance, CONFIG)
    clients = [connect(name, cluster, chance, 10) for name in CLIENTS]

    async def alternate(client):
        for old, new in pairwise(FILTERS):
            for filter, qos in ((new, 2), (old, 0)):
                client.change(filter, qos, 2)
                await answered(client)

    await settle()
    for client in clients:
        client.change(FILTERS[0], 2, 2)
    await settle()
    changing = asyncio.gather(*map(alternate, clients))
    for _ in range(20):
        cluster.publish("a/b", 2)
        cluster.roll_over()
        await asyncio.sleep(chance.uniform(0, 0.2))
    await changing
    await settle()
    sessions = [client.sessions[0] for client in clients]
    return {
        (kind, session.name) for session in sessions for kind, _ in violations(session, cluster.published, 0)
    }


def test_filters_may_take_turns_at_keeping_the_qos_up():
    for seed in range(20):
        assert not alternating_run(seed), f"seed {seed}"


async def slow_client(name, **settings):
    """A cluster, a client with Receive Maximum 1, and its arrivals."""
    chance = Random(1)
    cluster = Cluster(chance, CONFIG.model_copy(update=settings))
    client = connect(name, cluster, chance, 1)
    await settle()
    return cluster, client, client.sessions[0].arrivals


async def answered(client):
    async with asyncio.timeout(120):
        while client.sessions[-1].changes[-1].done_at > now():  # noqa: ASYNC110 - the time is simulated
            await asyncio.sleep(0.01)


@pytest.mark.parametrize(("name", "max_queued"), [*((name, 1_000) for name in CLIENTS), ("clean", 40)])
@simulated
async def test_live_messages_follow_many_pages_of_retained_ones(name, max_queued, monkeypatch):
    monkeypatch.setattr(reading, "_SHARED_BYTES", 0)
    cluster, client, arrivals = await slow_client(name, max_queued=max_queued)
    for number in range(300):
        cluster.publish(f"r/{number}", 1, retain=True)
    await settle()
    client.change("r/#", 1, 0)
    await answered(client)
    for number in range(270, 300):
        cluster.publish(f"r/{number}", 1)
    await settle()
    assert sorted(arrival.message.number for arrival in arrivals) == list(range(330))
    assert all(arrival.is_copy for arrival in arrivals[:300]) == (max_queued > 2 * 30)


@pytest.mark.parametrize("name", ["device", "app"])
@pytest.mark.parametrize(("filters", "end"), [(300, None), (300, "closed"), (50, "lost")])
@simulated
async def test_a_queue_keeps_its_qos_when_all_filters_change_to_0(name, filters, end):
    cluster, client, arrivals = await slow_client(name)
    for number in range(filters):
        client.change(f"{number}/+", 2, 2)
    await settle()
    for number in range(600):
        cluster.publish(f"{number % filters}/t", 2)
    await asyncio.sleep(3)
    for number in range(filters):
        client.change(f"{number}/+", 0, 2)
    await answered(client)
    assert len(arrivals) < 500
    if end:
        cluster.loses_connections = end == "lost"
        client.reconnect()
    await settle()
    assert sorted((arrival.message.number, arrival.qos) for arrival in arrivals) == [
        (number, 2) for number in range(600)
    ]


@pytest.mark.parametrize("name", ["device", "app"])
@simulated
async def test_a_queue_outlasts_more_changes_than_the_history_keeps(name, monkeypatch):
    monkeypatch.setattr(history, "_SPARE", 10)
    cluster, client, arrivals = await slow_client(name)
    client.change("t", 2, 2)
    await settle()
    for _ in range(600):
        cluster.publish("t", 2)
    await asyncio.sleep(3)
    client.change("t", 0, 2)
    for number in range(20):
        client.change("other", number % 2, 2)
        await answered(client)
    assert len(arrivals) < 500
    await settle()
    cluster.publish("t", 2)
    await settle()
    assert [(arrival.message.number, arrival.qos) for arrival in arrivals] == [
        *((number, 2) for number in range(600)),
        (600, 0),
    ]


@pytest.mark.parametrize("name", CLIENTS)
@simulated
async def test_what_a_client_gives_up_is_counted(name):
    cluster, client, _ = await slow_client(name)
    client.change("t", 1, 0)
    await settle()
    for _ in range(500):
        cluster.publish("t", 1)
    await asyncio.sleep(3)
    client.reconnect() if name == "clean" else client.change("t", None, 0)
    await settle()
    dropped = getattr(cluster.counters, "dropped_disconnected" if name == "clean" else "dropped_unsubscribed")
    in_flight = name == "clean"
    assert 0 < dropped <= 500 - len(client.sessions[0].arrivals) <= dropped + in_flight
