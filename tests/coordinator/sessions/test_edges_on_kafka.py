"""The sessions of a remote edge whose link stalls."""

import asyncio

import pytest

from bench.relay import KafkaRelay
from edge.mqtt.packets import Will
from tests.coordinator.sessions.test_cluster import join, present, published
from tests.live.peers import eventually, within

pytestmark = pytest.mark.system


@pytest.fixture
def relay(cluster):
    with KafkaRelay(cluster.kafka, round_trip=0) as running:
        yield running


async def test_a_stall_ends_only_fenced_connections_and_expired_leases(relay, start, cluster):
    (_, gateway), (_, edge), (_, expiring) = await asyncio.gather(
        start("gw1"),
        start("edge1", "edge", kafka=relay.bootstrap, lease=600),
        start("edge2", "edge", kafka=relay.bootstrap, lease=3),
    )
    moving, staying, lost = [
        await join(address, name, 60, will=Will(name, b"gone"))
        for address, name in ((edge, "moving"), (edge, "staying"), (expiring, "lost"))
    ]
    with relay.stalled():
        moved = await within(join(gateway, "moving", 60))
        assert present(moved)
        # Its request partition ends in a transaction marker.
        await eventually(lambda: bool(published(cluster, "lost")), "the will after the lease")
        await within(staying.ping())
    assert await within(moving.ended) == 0x8E
    await within(lost.ended)
    await within(staying.publish("staying", b"here", 1))
    staying.drop()
    await eventually(
        lambda: b"gone" in published(cluster, "staying"), "the will that the edge left to the owner"
    )
    assert published(cluster, "staying") == [b"here", b"gone"]
    assert published(cluster, "moving") == published(cluster, "lost") == [b"gone"]
    await within(moved.ping())
