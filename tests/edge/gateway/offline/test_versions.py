"""Edges that meet a cluster of another version."""

import asyncio

import pytest

from admin.errors import AdminError
from admin.upgrade.context import Cluster, Stores
from admin.upgrade.upgrading import upgrade_cluster
from edge.mqtt.packets import Will
from sluicemq.contracts.cluster_version import UNNUMBERED
from sluicemq.contracts.link.leases import Serving
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.edge.gateway.link.test_on_kafka import published
from tests.edge.gateway.offline.test_on_kafka import readiness
from tests.live.peers import Peer, eventually, within

pytestmark = pytest.mark.system


def is_refused(edge):
    return "this release has version" in str(readiness(edge)["checks"]["link"])


async def upgrade(cluster, monkeypatch):
    monkeypatch.setattr("admin.upgrade.standstill._SHORTEST_SECONDS", 0.5)
    monkeypatch.setattr("admin.upgrade.standstill._HEARTBEAT_SECONDS", 0.5)
    await asyncio.to_thread(SettingsLog(cluster.kafka, cluster.topics).write_version, UNNUMBERED)
    older = Cluster(cluster.kafka, cluster.topics, Stores(cluster.topics.prefix))
    assert await asyncio.to_thread(upgrade_cluster, older, lambda _line: None)


async def test_an_older_edge_spools_through_an_upgrade_and_until_its_own(
    cluster, start, tmp_path, monkeypatch
):
    fatal = []
    site = {"role": "edge", "lease": 6, "spool": tmp_path / "spool", "on_fatal": fatal.append}
    gateway, _ = await start("gw", state_interval=0.2)
    edge, far = await start("edge", state_interval=0.2, **site)
    await eventually(lambda: edge.is_online, "the edge is online")
    log = SettingsLog(cluster.kafka, cluster.topics)
    await eventually(lambda: len(log.read().reports()) == 2, "both have reported")
    leaver = await Peer.connect(far, will=Will("wills", b"never"))
    sensor = await Peer.connect(far)
    await gateway.stop()
    await leaver.client.disconnect()
    assert await sensor.publish("t", "stopped") == 0

    with monkeypatch.context() as patch:
        patch.setattr("edge.gateway.link.lease.VERSION", UNNUMBERED)
        await upgrade(cluster, monkeypatch)
        await start("gw")
        await eventually(lambda: is_refused(edge), "the edge is refused")
        assert await (await Peer.connect(far)).publish("t", "refused") == 0
        await eventually(lambda: "upgrade the edge" in str(log.read().reports()), "status has the reason")
        assert "refused" not in await published(cluster, "t")
        await edge.stop()

    edge, _ = await start("edge", **site)
    await eventually(lambda: edge.is_online and not edge.spool.backlog.messages, "the spool is forwarded")
    assert await published(cluster, "t") == ["stopped", "refused"]
    assert await published(cluster, "wills") == []
    assert not fatal


async def test_newer_edges_spool_or_exit_until_the_cluster_is_upgraded(cluster, start, tmp_path, monkeypatch):
    fatal = asyncio.Queue()
    with monkeypatch.context() as patch:
        patch.setattr("coordinator.intake.sources.Serving", lambda name, _version: Serving(name))
        gateway, _ = await start("gw")
        plain = asyncio.ensure_future(start("plain", role="edge", lease=1, on_fatal=fatal.put_nowait))
        assert "sluicemq cluster upgrade" in str(await within(fatal.get()))
        plain.cancel()
        edge, far = await start("edge", role="edge", lease=6, spool=tmp_path / "spool", on_fatal=pytest.fail)
        await eventually(lambda: is_refused(edge), "the edge refuses")
        assert await (await Peer.connect(far)).publish("t", "early") == 0
        assert await published(cluster, "t") == []
        await gateway.stop()

    await upgrade(cluster, monkeypatch)
    await start("gw")
    await eventually(lambda: edge.is_online and not edge.spool.backlog.messages, "the spool is forwarded")
    assert await published(cluster, "t") == ["early"]


async def test_an_upgrade_finds_a_gateway_that_does_not_report(cluster, start, monkeypatch):
    monkeypatch.setattr("admin.upgrade.standstill._GROUP_SECONDS", 1.0)
    await start("quiet", state_interval=0)
    with pytest.raises(AdminError, match="in use by gateway/quiet"):
        await upgrade(cluster, monkeypatch)
