"""A starting gateway accepts clients before it has loaded the retained messages."""

import asyncio

import pytest

from coordinator.retained.service import RetainedService
from tests.live.peers import Peer

pytestmark = [pytest.mark.integration, pytest.mark.simulated]


async def test_a_subscription_waits_for_the_load(start, monkeypatch):
    may_load, load = asyncio.Event(), RetainedService.start

    async def held_load(service):
        await may_load.wait()
        await load(service)

    monkeypatch.setattr(RetainedService, "start", held_load)
    _, address = await start("gw1")
    publisher, subscriber = await Peer.connect(address), await Peer.connect(address)
    await publisher.publish("status", "on", 1, retain=True)
    subscribing = asyncio.create_task(subscriber.subscribe("status"))
    await publisher.subscribe("$share/workers/jobs")  # needs no retained messages
    assert not subscribing.done()

    may_load.set()
    await subscribing
    assert await subscriber.payloads() == ["on"]
    for peer in (publisher, subscriber):
        peer.client.drop()
