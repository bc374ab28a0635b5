"""Scripts for the simulation alone, in which one filter has more new subscribers than a header takes."""

import asyncio
import itertools
import time

import pytest

from admin.stack.embedded import StackOptions
from edge.mqtt.packets import Subscription
from edge.mqtt.properties import Properties
from tests.live.peers import Peer, peer
from tests.simulation.routes import StaleTableError
from tests.stacks import disposable_stack

KEPT = {"clean_start": False, "properties": Properties(session_expiry_interval=3_600)}
NAME_BYTES = 60_000
"""A dozen routes with such names fill the budget of a filter, and 35 a record."""


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    """Its router rolls over only on request."""
    options = StackOptions(tmp_path_factory.mktemp("crowds"), gateways=1, edges=1, batch_seconds=3_600)
    with disposable_stack(options) as stack:
        yield stack


def long_name(name):
    return name.ljust(NAME_BYTES, "x")


async def round_trip(client, topic):
    began_at = time.monotonic()
    await client.publish(topic)
    await client.take()
    return time.monotonic() - began_at


@pytest.mark.parametrize("kind", ["devices", "groups"])
async def test_they_are_slowed_and_the_router_keeps_running(stack, monkeypatch, kind):
    stops, acknowledged = [], []
    monkeypatch.setattr(StaleTableError, "__init__", lambda _: stops.append(time.monotonic()))

    async def subscriber(number, node):
        name = long_name(f"{kind}{number}")
        if kind == "devices":
            client, filter = await Peer.connect(node, client_id=name, **KEPT), kind
        else:
            client, filter = await Peer.connect(node), f"$share/{name}/{kind}"
        await client.subscribe(filter, qos=1)
        next_message = str(len(acknowledged) + 1)  # One may be on its way.
        await client.payloads_until(next_message)
        return client

    async with (
        peer(stack.mqtt[0]) as publisher,
        peer(stack.mqtt[1], client_id=f"by-{kind}", **KEPT) as bystander,
    ):
        await bystander.subscribe("own", qos=1)
        await round_trip(bystander, "own")
        crowd = asyncio.gather(*map(subscriber, range(40), itertools.cycle(stack.mqtt)))
        while not crowd.done():
            await asyncio.sleep(2.0)
            acknowledged.append(await publisher.publish(kind, str(len(acknowledged))))
            async with asyncio.timeout(1):
                await bystander.subscribe(f"own/{len(acknowledged)}", qos=1)
                await round_trip(bystander, "own")
            assert not stops
        for client in await crowd:
            client.client.drop()


@pytest.mark.parametrize("node", [0, 1], ids=["gateway", "edge"])
async def test_a_waiting_subscriber_can_connect_again_at_once_and_has_its_subscription(stack, node):
    address, topic = stack.mqtt[node], f"takeover{node}"
    for number in itertools.count():
        waiting = await Peer.connect(address, client_id=long_name(f"{topic}-{number}"), **KEPT)
        suback = asyncio.ensure_future(waiting.client.subscribe(Subscription(topic, 1)))
        if not (await asyncio.wait([suback], timeout=0.3))[0]:
            break
        assert number < 20
        waiting.client.drop()
    suback.cancel()

    async with (
        asyncio.timeout(1.5),
        peer(stack.mqtt[1 - node], client_id=waiting.client_id, **KEPT) as resumed,
    ):
        await resumed.publish(topic, "after")
        assert await resumed.payloads() == ["after"]
