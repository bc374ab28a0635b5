"""A remote edge on a real Kafka, while its link or its coordinator fails."""

import asyncio

import pytest

from bench.relay import KafkaRelay
from coordinator.intake.commits import Commits
from edge.client import ConnectionLostError
from edge.gateway.errors import DuplicateNodeError, LeaseExpiredError
from edge.mqtt.packets import Will
from sluicemq.kafka_config.errors import KafkaNotReadyError
from tests.coordinator.publishing.test_batch_publisher import records
from tests.coordinator.sessions.test_cluster import join, present
from tests.live.peers import Peer, eventually, within

pytestmark = pytest.mark.system


async def published(cluster, topic):
    """The committed payloads of an MQTT topic."""
    found = await asyncio.to_thread(records, cluster, cluster.topics.publishes)
    return [record.value().decode() for record in found if record.key() == topic.encode()]


@pytest.fixture
def relay(cluster):
    with KafkaRelay(cluster.kafka, round_trip=0.005) as relay:
        yield relay


async def test_publishes_move_once_and_in_order_whatever_happens_to_the_coordinator(
    cluster, start, monkeypatch
):
    first, _ = await start("c1", role="coordinator")
    _, address = await start("edge", role="edge")
    peer = await Peer.connect(address)
    commit, failures = Commits.commit, ["before", "after"]

    def failing(self, batch, decided):
        failure = (
            failures.pop() if failures and any(effects.publishes for effects in decided.values()) else None
        )
        if failure != "before":
            commit(self, batch, decided)
        if failure:
            raise KafkaNotReadyError("injected")

    monkeypatch.setattr(Commits, "commit", failing)
    for number in range(3):
        assert await peer.publish("t", str(number), retain=True) == 0
    assert not failures
    await first.stop()
    for number in range(3, 50):
        assert await peer.publish("t", str(number)) == 0  # the uplink alone acknowledges these
    last = asyncio.ensure_future(peer.publish("t", "50", retain=True))
    await peer.client.ping()
    assert not last.done()
    await start("c2", role="coordinator")
    assert await last == 0
    assert await published(cluster, "t") == [str(number) for number in range(51)]


async def test_a_takeover_fences_only_that_connection_of_a_stalled_edge(cluster, relay, start):
    gateway, near = await start("gw")
    _, far = await start("edge", role="edge", kafka=relay.bootstrap)
    mover, stayer = await join(far, "mover", 60), await Peer.connect(far)
    with relay.stalled():
        stuck = mover.publish("t", b"once", 2)
        waiting = asyncio.ensure_future(stayer.publish("t", "stayed", retain=True))
        moved = await within(join(near, "mover", 60))
        assert present(moved)
        assert await within(moved.publish("t", b"once", 2)) == 0
        await stayer.client.ping()
    assert await waiting == 0
    await within(mover.ended)
    assert isinstance((await asyncio.gather(stuck, return_exceptions=True))[0], BaseException)
    assert await published(cluster, "t") == ["once", "stayed"]
    assert gateway.counters.fenced_connections == 1


async def test_an_expired_lease_publishes_wills_and_keeps_late_publishes(cluster, relay, start):
    gateway, _ = await start("gw")
    fatal = []
    _, far = await start("edge", role="edge", kafka=relay.bootstrap, lease=4, on_fatal=fatal.append)
    peer = await Peer.connect(far, will=Will("t", b"will", retain=True))
    with relay.stalled():
        acknowledgement = peer.client.publish("t", b"late", 1)
        await eventually(lambda: gateway.coordinator.retained.view.get("t"), "the will")
    await within(peer.client.ended)
    with pytest.raises(ConnectionLostError):  # After a PUBACK, its next message could overtake this one.
        await acknowledgement
    await eventually(lambda: fatal, "the end of the edge")
    assert [type(error) for error in fatal] == [LeaseExpiredError]
    async with asyncio.timeout(60):
        while len(found := await published(cluster, "t")) < 2:
            pass
    assert found == ["will", "late"]


async def test_a_node_id_has_one_user(start):
    _, address = await start("gw")
    with pytest.raises(DuplicateNodeError, match="gateway or coordinator"):
        await start("gw", role="edge")
    await (await Peer.connect(address)).subscribe("still/served")
    fatal = []
    await start("edge", role="edge", on_fatal=fatal.append)
    await start("edge", role="edge")
    await eventually(lambda: fatal, "the older edge's end")
    assert "another edge" in str(fatal[0])
