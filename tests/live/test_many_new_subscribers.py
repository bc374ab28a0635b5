"""A message whose new subscribers do not fit into its record reaches them all, and waits for no rollover."""

import asyncio
import time
from itertools import cycle, islice

import pytest

from edge.mqtt.packets import Will
from edge.mqtt.properties import Properties
from tests.venues import IS_SIMULATED

pytestmark = pytest.mark.integration

SUBSCRIBERS, ID_BYTES = 40, 60_000
"""They fill a record, as 49,000 with UUIDs do."""
WITHIN_BUDGET = 12
ENDINGS = "a/b", "a/+", "+/b", "+/+"
"""Of filters that match one topic. None of them has so many subscribers that those are slowed."""


@pytest.mark.also_real
@pytest.mark.parametrize("kind", ["plain", "retained", "delayed", "will"])
async def test_neither_the_message_nor_a_later_one_waits(
    connect, gw1, gw2, topic, unique, kind, pytestconfig
):
    async def subscriber(ending):
        kept = Properties(session_expiry_interval=60)
        device = await connect(gw2, client_id=unique("d").ljust(ID_BYTES, "x"), properties=kept)
        await device.subscribe(f"{topic}/{ending}", qos=1)
        return device

    matched = f"{topic}/a/b"
    will = Will(matched, b"first", qos=1) if kind == "will" else None
    publisher, bystander = await connect(gw1, will=will), await connect(gw1)
    await bystander.subscribe(f"{topic}/other")
    await bystander.publish(f"{topic}/other", "the router runs")
    await bystander.take()
    devices = await asyncio.gather(*map(subscriber, islice(cycle(ENDINGS), SUBSCRIBERS)))

    # Less than the time between the simulation's rollovers. A real query needs longer to start.
    async with asyncio.timeout(3 if pytestconfig.stash.get(IS_SIMULATED, False) else 120):
        if kind == "will":
            publisher.client.drop()
            publisher = await connect(gw1, client_id=publisher.client_id)
        prefix = "$delayed/0/" if kind == "delayed" else ""
        if kind != "will":
            await publisher.publish(prefix + matched, "first", retain=kind == "retained")
        await publisher.publish(prefix + matched, "second")
        await bystander.publish(f"{topic}/other", "other")
        assert await bystander.payloads() == ["other"]
        for device in devices:
            assert await device.payloads(2) == ["first", "second"]


@pytest.mark.also_real
async def test_the_subscriber_beyond_a_filters_budget_gets_its_suback_after_a_rollover(
    connect, gw1, gw2, topic, unique
):
    devices, waits = [], []
    for _ in range(WITHIN_BUDGET + 2):
        kept = Properties(session_expiry_interval=60)
        devices.append(await connect(gw2, client_id=unique("d").ljust(ID_BYTES, "x"), properties=kept))
        began_at = time.monotonic()
        await devices[-1].subscribe(topic, qos=1)
        waits.append(time.monotonic() - began_at)
    assert max(waits[WITHIN_BUDGET:]) > 1

    await (await connect(gw1)).publish(topic, "all")
    for device in devices:
        assert await device.payloads() == ["all"]
