"""Quotas on a real Kafka: every path, a restart with lower ones, and a flood under a memory cap. No router runs."""

import asyncio
import os
import re
import resource
import sys
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from admin.cluster.cluster import ClusterSettings, open_cluster
from admin.stack.gateway import LISTENING, MqttAddress, gateway_part
from admin.stack.ports import free_ports
from edge.client import ConnectionLostError
from edge.mqtt.packets import Subscription, Will
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts import quotas
from tests.coordinator.intake.test_inbox import committed, produce
from tests.live.peers import V3_1_1, Peer, eventually, within

pytestmark = pytest.mark.integration

FULL = ReasonCode.QUOTA_EXCEEDED
PERSISTENT = {"clean_start": False, "properties": Properties(session_expiry_interval=600)}


async def retain_all(peer, topics, payload=b"1", qos=1):
    return await asyncio.gather(*(peer.publish(topic, payload, qos, retain=True) for topic in topics))


async def test_every_path_meets_the_quota_and_a_lower_one_loses_nothing(cluster, start, tmp_path):
    gateway, address = await start("gw1", retained_max=20, delayed_max=2)
    (edge, remote), (site, spooling) = await asyncio.gather(
        start("edge1", role="edge"), start("edge2", role="edge", spool=tmp_path / "spool")
    )
    peers = [await Peer.connect(node, **PERSISTENT) for node in (address, remote, spooling)]
    await peers[0].subscribe("a", "b", "c")
    await peers[2].subscribe("online")
    floods = (
        retain_all(peer, [f"r/{peer.client_id}/{qos}/{number}" for number in range(50)], qos=qos)
        for peer in peers[:2]
        for qos in (1, 2)
    )
    assert (
        sorted(code for codes in await asyncio.gather(*floods) for code in codes) == [0] * 20 + [FULL] * 180
    )

    # Nobody can be told of these. The spool learns of the quota from a commit.
    await peers[2].publish("x/spool", "1", 0, retain=True)
    await peers[0].publish("x/qos0", "1", 0, retain=True)
    assert await peers[0].publish("$delayed/0/x/delayed", "1", retain=True) == 0
    produce(cluster, ("x/inbox", "1", {"retain": "1", "qos": "1"}))
    (await Peer.connect(address, will=Will("x/will", b"1", 1, True))).client.drop()

    def logged(topic, prefix):
        return [record for record in committed(cluster, topic) if record.topic.startswith(prefix)]

    await eventually(lambda: gateway.counters.retained_not_stored >= 5, "all are counted")
    await eventually(lambda: len(logged(cluster.topics.publishes, "x/")) == 5, "all are published")
    assert len(logged(cluster.topics.publishes, "r/")) == 20
    assert not logged(cluster.topics.retained, "x/")
    await eventually(lambda: not site.spool.has_retained_room, "the spool knows")
    stored = [record.topic for record in logged(cluster.topics.retained, "r/")]
    for peer in peers:
        assert await retain_all(peer, ["new", stored[0]], b"longer") == [FULL, 0]
    await eventually(lambda: not gateway.coordinator.publishing.quota.waiting, "no delayed message waits")
    assert await retain_all(peers[0], ["$delayed/999/t"] * 3) == [0, 0, FULL]
    for topic in ("new", "$delayed/999/t"):
        old = await Peer.connect(remote, V3_1_1)
        with pytest.raises(ConnectionLostError):
            await old.publish(topic, "1", retain=True)
    assert await retain_all(peers[1], [stored.pop()], b"") == [0]
    await eventually(lambda: gateway.coordinator.retained.quota.usage()[0].used == 19, "the deletion is read")
    assert await retain_all(peers[0], ["r/new", "r/newer"]) == [0, FULL]

    await asyncio.gather(*(peer.client.disconnect() for peer in peers))
    await asyncio.gather(edge.stop(), site.stop())
    await gateway.stop()
    _, address = await start("gw1", retained_max=2, delayed_max=1, max_subscriptions=1, max_qos=1)
    back = await Peer.connect(address, client_id=peers[0].client_id, **PERSISTENT)
    assert back.client.connected.result().properties.maximum_qos == 1
    assert await retain_all(back, ["new", "$delayed/999/t", stored[1]]) == [FULL, FULL, 0]
    assert await within(back.client.subscribe(*(Subscription(letter, 2) for letter in "abcd"))) == (
        1,
        1,
        1,
        FULL,
    )
    reader = await Peer.connect(address)
    await reader.subscribe("r/#", qos=1)
    assert {message.topic for message in await reader.take(20)} == {*stored, "r/new"}
    await asyncio.gather(back.client.disconnect(), reader.client.disconnect())


@asynccontextmanager
async def gateway_process(cluster, settings):
    address = MqttAddress("gw1", "127.0.0.1", *free_ports(1))
    part = gateway_part(
        address, cluster.kafka, settings={"TB_KAFKA_TOPIC_PREFIX": cluster.topics.prefix, **settings}
    )
    process = await asyncio.create_subprocess_exec(
        # The cap counts stacks. At 8 MiB each, the threads that end after start-up would leave room for the flood.
        *("sh", "-c", 'ulimit -s 1024 && exec "$@"', "sh"),
        *part.command,
        env=os.environ | part.environment | {"MALLOC_ARENA_MAX": "2"},
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        await within(process.stdout.readuntil(LISTENING.encode()))
        yield process, address
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()


def data_bytes(pid):
    return int(re.search(r"VmData:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) << 10


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="needs prlimit")
async def test_a_gateway_under_a_memory_cap_survives_ten_times_its_quotas(cluster):
    count, size = 256, 256 << 10
    settings = {
        quotas.RETAINED_BYTES: str(count * size),
        quotas.SUBSCRIPTIONS: "500",
        "SLUICEMQ_STATE_INTERVAL_SEC": "0.5",
    }
    async with gateway_process(cluster, settings) as (process, address):
        faulty, other = await Peer.connect(address), await Peer.connect(address)
        # Wait for the intake and the scheduler, which start last.
        produce(cluster, ("$delayed/0/started", "1", {"retain": "1"}))
        await eventually(
            lambda: any(record.topic == "started" for record in committed(cluster, cluster.topics.retained)),
            "all has started",
        )
        cap = data_bytes(process.pid) + 6 * count * size
        resource.prlimit(process.pid, resource.RLIMIT_DATA, (cap, cap))

        payload, codes = bytes(size - 100), []
        for first in range(0, 10 * count, 64):
            codes += await retain_all(faulty, [f"r/{number}" for number in range(first, first + 64)], payload)
        assert codes == [0] * count + [FULL] * 9 * count
        granted = await within(
            faulty.client.subscribe(*(Subscription(f"s/{number}") for number in range(5_000)))
        )
        assert granted == (0,) * 500 + (FULL,) * 4_500

        assert await other.publish("plain") == 0
        assert await retain_all(other, ["r/0"], b"replaced") + await retain_all(other, ["r/1"], b"") == [0, 0]
        await other.subscribe("r/#", qos=1)
        found = {message.topic: message.payload for message in await other.take(count - 1)}
        assert found.pop("r/0") == b"replaced"
        assert {topic for topic, value in found.items() if value == payload} == {
            f"r/{number}" for number in range(2, count)
        }
        with open_cluster(ClusterSettings(cluster.kafka, cluster.topics.prefix)) as observed:
            names = quotas.RETAINED_BYTES, faulty.client_id
            await eventually(
                lambda: all(name in str(observed.overview().warnings) for name in names), "status warns"
            )
        await asyncio.gather(faulty.client.disconnect(), other.client.disconnect())
