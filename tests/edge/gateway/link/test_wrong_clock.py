"""An edge process whose wall clock is wrong. The test stands in for the router."""

import asyncio
import signal
import time
from pathlib import Path

import pytest

from admin.cluster.cluster import ClusterSettings, open_cluster
from admin.cluster.nodes import nodes_of
from admin.stack.gateway import LISTENING, MqttAddress, gateway_part
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Supervisor
from bench.relay import KafkaRelay
from edge.mqtt.properties import Properties
from sluicemq.contracts import publish_record
from sluicemq.kafka_io.records import record_headers
from tests.coordinator.sessions.test_cluster import join, present
from tests.live.peers import Peer, eventually, within
from tests.topic_records import committed_records

pytestmark = pytest.mark.system

SHIFTS = pytest.mark.parametrize(
    "shift",
    [-8 * 86_400, pytest.param(7_200, marks=pytest.mark.long)],
    ids=["8 days behind", "2 hours ahead"],
)
EXPIRING = Properties(message_expiry_interval=600)


def edge_part(cluster, kafka, shift, settings=None):
    address = MqttAddress("edge", LOOPBACK, *free_ports(1))
    part = gateway_part(address, kafka, settings=settings, role="edge")
    part.command[1:3] = [str(Path(__file__).with_name("wrong_clock.py")), str(shift)]
    part.command.extend(["--topic-prefix", cluster.topics.prefix])
    return part, address


async def check_times(cluster, since_ms, payloads):
    """The uplink's retention, the expiry and the node's state all go by the cluster's time."""
    found = {}
    async with asyncio.timeout(60):
        while found.keys() != payloads:
            records = await asyncio.to_thread(committed_records, cluster.kafka, cluster.topics.publishes)
            found = {record.value(): record for record in records if record.key().startswith(b"t/")}
    uplink = await asyncio.to_thread(committed_records, cluster.kafka, cluster.topics.uplink("edge"))
    dated = [record.timestamp()[1] for record in uplink if record.timestamp()[1] >= 0]
    assert dated
    messages = [publish_record.decode(record.key(), b"", record_headers(record)) for record in found.values()]
    dated += [message.properties.published_at_ms for message in messages]
    with open_cluster(ClusterSettings(cluster.kafka, cluster.topics.prefix)) as observed:
        await eventually(lambda: list(observed.node_roles) == ["edge", "gw"], "the edge's state")
        edge, _ = nodes_of(observed.states.view)
    dated += [edge.at_ms, edge.started_at_ms]
    assert since_ms - 60_000 < min(dated) <= max(dated) < 1_000 * time.time() + 60_000


@SHIFTS
async def test_an_edge_goes_by_the_time_of_the_cluster(cluster, start, tmp_path, shift):
    since_ms = 1_000 * time.time()
    _, near = await start("gw")
    assert await (await Peer.connect(near)).publish("t/near", "near", retain=True, properties=EXPIRING) == 0
    part, far = edge_part(cluster, cluster.kafka, shift)
    with Supervisor(tmp_path) as supervisor:
        supervisor.start(part)
        await asyncio.to_thread(supervisor.wait_for, "edge", LISTENING, 30)
        peer = await Peer.connect(far)
        assert await peer.publish("t/far", "far", retain=True, properties=EXPIRING) == 0
        await peer.subscribe("t/+")
        copies = await peer.take(2, 30)
        assert all(300 < copy.properties.message_expiry_interval <= 600 for copy in copies)
        for number, address in enumerate((near, far, near)):  # the newest CONNECT wins
            assert present(await within(join(address, "mover", 60))) == (number > 0)
        await check_times(cluster, since_ms, {b"near", b"far"})
        assert supervisor.restarts("edge") == 0
        await asyncio.to_thread(supervisor.stop)


@pytest.mark.long
@SHIFTS
async def test_a_spool_from_before_the_first_contact(cluster, start, tmp_path, shift):
    since_ms = 1_000 * time.time()
    await start("gw")
    with KafkaRelay(cluster.kafka) as relay, Supervisor(tmp_path) as supervisor:
        part, far = edge_part(cluster, relay.bootstrap, shift, {"SLUICEMQ_SPOOL": str(tmp_path / "spool")})
        with relay.refusing():
            supervisor.start(part)
            await asyncio.to_thread(supervisor.wait_for, "edge", LISTENING, 30)
            assert await (await Peer.connect(far)).publish("t/1", "earlier process", properties=EXPIRING) == 0
            supervisor.signal("edge", signal.SIGKILL)
            await asyncio.to_thread(supervisor.wait_for_restart, "edge", 0, LISTENING, 30)
            peer = await Peer.connect(far)
            assert await peer.publish("t/2", "offline", properties=EXPIRING) == 0
        await peer.subscribe("commands")
        assert await peer.publish("t/3", "online", properties=EXPIRING) == 0
        await check_times(cluster, since_ms, {b"earlier process", b"offline", b"online"})
        assert supervisor.restarts("edge") == 1
        await asyncio.to_thread(supervisor.stop)
