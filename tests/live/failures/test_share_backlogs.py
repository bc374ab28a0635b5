"""I27: a share group's backlog delays only that group, and its connected member gets all of it."""

import asyncio
import itertools

import pytest

from edge.mqtt.packets import Subscription
from tests.live.device import subscribe_and_leave
from tests.live.peers import V3_1_1, within

pytestmark = [pytest.mark.system, pytest.mark.timeout(360, func_only=True)]

QUEUE_LIMIT = 10_000


async def publish_at_once(publisher, topics_and_payloads):
    pending = iter(topics_and_payloads)
    while some := list(itertools.islice(pending, 500)):
        await within(asyncio.gather(*(publisher.client.publish(*message, 1) for message in some)))


@pytest.mark.also_real
async def test_others_are_served_while_members_wait_for_a_frozen_store(
    stack, connect, gw1, gw2, topic, unique
):
    ending, returning = unique("ending"), unique("returning")
    for member in ending, returning:
        await subscribe_and_leave(gw1, member, f"$share/{member}/{topic}/parked", 1)
    bystander, publisher = await connect(gw2), await connect(gw1)
    await bystander.subscribe(f"$share/other/{topic}/#")
    await publisher.publish(f"{topic}/parked", "parked")
    assert await bystander.payloads() == ["parked"]

    stack.pause("valkey")
    waiting = [
        asyncio.ensure_future(connect(gw1, V3_1_1, ending, clean_start=True)),
        asyncio.ensure_future(connect(gw1, V3_1_1, returning, clean_start=False)),
    ]
    for number in range(20):  # These ids belong to every owner.
        newcomer = await within(connect(gw2), 20)
        await newcomer.publish(f"{topic}/live", str(number))
        assert await bystander.payloads(seconds=20) == [str(number)]

    stack.resume("valkey")
    _, returned = await within(asyncio.gather(*waiting))
    assert await returned.payloads() == ["parked"]


async def test_a_member_of_many_groups_returns_to_a_full_queue_that_keeps_growing(
    connect, gw1, gw2, topic, client_id
):
    busy, quiet = f"{topic}/readings", [f"{topic}/device/{number}" for number in range(600)]
    backend = await connect(gw1, V3_1_1, client_id, clean_start=False)
    filters = [Subscription(f"$share/workers/{name}", 1) for name in (busy, *quiet)]
    await within(backend.client.subscribe(*filters))
    await within(backend.client.disconnect())
    bystander, publisher = await connect(gw2), await connect(gw2)
    await bystander.subscribe(f"$share/other/{topic}/ping", qos=1)
    await publish_at_once(publisher, ((name, b"quiet") for name in quiet))
    await publish_at_once(publisher, ((busy, b"%d" % number) for number in range(QUEUE_LIMIT - 50)))
    await asyncio.sleep(10)  # The sink stores them.

    backend = await connect(gw1, V3_1_1, client_id, clean_start=False)
    numbers = range(QUEUE_LIMIT - 50, QUEUE_LIMIT + 1_000)
    for first in numbers[::50]:
        await publish_at_once(publisher, ((busy, b"%d" % number) for number in range(first, first + 50)))
        await publisher.publish(f"{topic}/ping")
        await bystander.take(seconds=2)
        await asyncio.sleep(0.2)

    payloads = await backend.payloads(len(quiet) + numbers.stop)
    assert [int(payload) for payload in payloads if payload != "quiet"] == list(range(numbers.stop))
