"""Retained messages on a remote edge, over a real Kafka."""

import asyncio

import pytest

from edge.gateway.subscriptions.retained import reading
from edge.mqtt.protocol import ProtocolVersion
from tests.live.peers import Peer

pytestmark = [pytest.mark.integration, pytest.mark.simulated]


async def test_a_read_continues_at_another_coordinator(start, monkeypatch):
    first, _ = await start("c1", role="coordinator")
    _, address = await start("edge", role="edge")
    clean = await Peer.connect(address)
    topics = [f"t/{number:02}" for number in range(20)]
    await asyncio.gather(*(clean.publish(topic, bytes(50_000), retain=True) for topic in topics))
    held = []
    with monkeypatch.context() as patch:
        patch.setattr(reading.Reading, "prefetch", lambda read: held.append(read))
        await clean.subscribe("t/+")
        await first.stop()
    assert len(clean.inbox) < len(topics)
    held[0].prefetch()
    await start("c2", role="coordinator")
    assert sorted(message.topic for message in await clean.take(len(topics))) == topics

    persistent = await Peer.connect(address, ProtocolVersion(4), clean_start=False)
    await persistent.subscribe("t/+")
    assert sorted(message.topic for message in await persistent.take(len(topics)) if message.retain) == topics
    assert clean.inbox == []
    for peer in (clean, persistent):
        peer.client.drop()
