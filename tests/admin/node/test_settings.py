"""Whole nodes whose settings differ from the cluster's (I18); the test stands in for the router."""

import asyncio

import pytest

from admin.cluster.cluster import ClusterSettings, open_cluster
from bench.relay import KafkaRelay
from edge.gateway.errors import GatewayError
from sluicemq.contracts.cluster_settings import KEY_PREFIX
from sluicemq.kafka_config.errors import SettingsConflictError
from sluicemq.kafka_io.agreement import Agreement
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.writing import Writer
from tests.edge.gateway.delivery.applications.test_on_kafka import application as session
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.live.peers import eventually

pytestmark = pytest.mark.integration


def forget_settings(cluster):
    """Make it a cluster of an earlier release."""
    topic, writer = cluster.topics.states, Writer(cluster.kafka)
    for record in RangeReader(cluster.kafka).latest(topic, 0, 0, Offsets(cluster.kafka).end(topic)):
        if record.key().startswith(KEY_PREFIX):
            writer.write(topic, record.key(), None)


async def test_queued_messages_survive_misconfigured_nodes(cluster, start, tmp_path):
    _, address = await start("gw1")
    async with session(address, "sensor") as client:
        await client.subscribe(1)
        await client.leave()
    writer = Writer(cluster.kafka)
    for number in range(5):
        writer.write(
            cluster.topics.persisted, b"sensor", b"%d" % number, message_headers((0, 1_000_000 + number))
        )

    with pytest.raises(
        SettingsConflictError, match=r"SLUICEMQ_STORE is unset, but the cluster has .*store\.db"
    ):
        await start("gw2", store=None)
    with pytest.raises(SettingsConflictError, match=r"other\.db"):
        await start("gw2", role="coordinator", store=f"sqlite:///{tmp_path}/other.db")
    with pytest.raises(
        GatewayError, match=r"SLUICEMQ_APPLICATION_CLIENTS is '\.\*', but the cluster has it unset"
    ):
        await start("edge1", role="edge", application_clients=".*")
    fatal = asyncio.get_running_loop().create_future()
    await start(
        "edge2", role="edge", application_clients=".*", spool=tmp_path / "spool", on_fatal=fatal.set_result
    )
    assert "SLUICEMQ_APPLICATION_CLIENTS" in str(await asyncio.wait_for(fatal, 60))

    await asyncio.to_thread(forget_settings, cluster)
    with pytest.raises(SettingsConflictError, match="persistent session of the DEVICE 'sensor'"):
        await start("gw2", store=None)

    _, edge = await start("edge3", role="edge", denied_filters="#")
    async with session(edge, "sensor") as client:
        assert client.session_present
        assert await client.take(5) == [0, 1, 2, 3, 4]
    with open_cluster(ClusterSettings(cluster.kafka, cluster.topics.prefix)) as observed:
        await eventually(
            lambda: any(
                "FILTERS differs" in text and "'#' on edge3" in text for text in observed.overview().warnings
            ),
            "the warning",
        )


@pytest.mark.system
@pytest.mark.long
def test_a_slow_kafka_does_not_fail_the_check(cluster):
    with KafkaRelay(cluster.kafka, 1.0) as relay:
        log = SettingsLog(relay.bootstrap, cluster.topics).read()
        assert Agreement(log).join("gw1", {}, None) == ""
