"""The sessions of a remote edge whose link stalls."""

import asyncio

import pytest

from bench.relay import KafkaRelay
from edge.mqtt.packets import Will
from tests.coordinator.sessions.test_cluster import Watch, join, present
from tests.live.peers import eventually, within

pytestmark = [pytest.mark.live, pytest.mark.system]


@pytest.fixture
def relay(cluster):
    with KafkaRelay(cluster.kafka, round_trip=0) as running:
        yield running


async def test_a_takeover_fences_one_connection_and_the_others_stay(relay, start, cluster):
    (_, gateway), (_, edge) = await asyncio.gather(
        start("gw1"), start("edge1", "edge", kafka=relay.bootstrap, lease=600)
    )
    watch = Watch(cluster)
    moving, staying = [
        await join(edge, name, 60, will=Will("gone", name.encode())) for name in ("moving", "staying")
    ]
    with relay.stalled():
        moved = await within(join(gateway, "moving", 60))
        assert present(moved)
        await within(staying.ping())
    assert await within(moving.ended) == 0x8E
    await within(staying.publish("gone", b"still here", 1))
    staying.drop()
    await eventually(lambda: b"staying" in watch.values("gone"), "the will that the edge left to the owner")
    assert watch.values("gone") == [b"moving", b"still here", b"staying"]
    await within(moved.ping())


async def test_an_expired_lease_releases_the_sessions(relay, start, cluster):
    """The edge's last event is followed by a transaction marker, and by nothing else."""
    _, (_, edge) = await asyncio.gather(start("gw1"), start("edge1", "edge", kafka=relay.bootstrap, lease=3))
    watch = Watch(cluster)
    client = await join(edge, "lost", 60, will=Will("gone", b"lost"))
    with relay.stalled():
        await eventually(lambda: bool(watch.values("gone")), "the will")
    await within(client.ended)
    assert watch.values("gone") == [b"lost"]
