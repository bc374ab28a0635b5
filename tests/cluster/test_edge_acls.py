"""An edge with exactly the ACLs that `sluicemq topics acls` prints. The test writes what the router would."""

import asyncio
import json
from contextlib import suppress

import pytest
from confluent_kafka.admin import (
    AclBinding,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from typer.testing import CliRunner

from admin.cli.main import app
from edge.mqtt.packets import PubAck, Publish
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.admin.acls import missing_topic_acls
from sluicemq.kafka_io.clients import new_admin, new_producer
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.role_topics import create_edge_topics
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics
from tests.edge.gateway.delivery.applications.test_on_kafka import TOPIC, application
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.live.peers import eventually
from tests.nodes import Cluster, start
from tests.secured_kafka import ADMIN

__all__ = ["start"]

pytestmark = pytest.mark.system

NODE = "site1"


@pytest.fixture
def cluster(secured_cluster, unique):
    topics = KafkaTopics(unique("acls"))
    create_topics(secured_cluster.connection, topics.shared(1, 1, 1, 1, 1, 1), replication=3)
    SettingsLog(secured_cluster.connection, topics).write_version()
    return Cluster(secured_cluster.bootstrap, topics)


@pytest.fixture
async def site(secured_cluster, cluster, tmp_path):
    """The connection of a new user with the edge's ACLs."""
    admin = new_admin(secured_cluster.connection)
    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    user = UserScramCredentialUpsertion(NODE, scram, secured_cluster.password.encode())
    admin.alter_user_scram_credentials([user])[NODE].result()
    command = f"topics acls --node {NODE} --application app1 --topic-prefix {cluster.topics.prefix} --json"
    acls = [
        AclBinding(
            row["resource_type"], row["name"], "LITERAL", row["principal"], "*", row["operation"], "ALLOW"
        )
        for row in json.loads(CliRunner().invoke(app, command).stdout)
    ]
    for created in admin.create_acls(acls).values():
        created.result()
    file = tmp_path / "site.properties"
    file.write_text(secured_cluster.connection.config_file.read_text().replace(f'"{ADMIN}"', f'"{NODE}"'))
    connection = KafkaConnection.load(None, file)

    def has_propagated():
        with suppress(KafkaAccessError):
            return check_access(connection, write=[cluster.topics.uplink(NODE)])

    await eventually(has_propagated, "the brokers know the user")
    return connection


async def test_an_edge_works_with_its_acls_and_is_denied_the_rest(secured_cluster, cluster, site, start):
    topics, superuser = cluster.topics, secured_cluster.connection
    with pytest.raises(KafkaNotReadyError, match=f"topics create .* --node {NODE} --role edge"):
        create_edge_topics(site, topics, NODE)
    create_edge_topics(superuser, topics, NODE)
    await start("hub", role="coordinator", kafka_config=superuser.config_file)
    _, edge = await start(NODE, role="edge", kafka_config=site.config_file, application_clients="app.*")

    router = new_producer(superuser)
    async with (
        application(edge, "app2") as unlisted,  # its missing ACL must not affect the others
        application(edge, "app1") as listed,
        application(edge, "device") as device,
    ):
        await asyncio.gather(*(client.subscribe(1) for client in (unlisted, listed, device)))
        headers = message_headers((0, 1_000), 1, TOPIC, TOPIC)
        router.produce(topics.application("app1"), b"1", b"0", headers=headers)
        router.produce(topics.persisted, b"2", b"device", headers=headers)
        assert (await listed.take(1), await device.take(1)) == ([1], [2])
        device.raw.send(Publish(TOPIC, b"3", qos=1, retain=True, packet_id=7))
        assert await device.next() == PubAck(7)
    async with application(edge, "clean", clean_start=True, expiry=0) as clean:
        await clean.subscribe(1)
        assert await clean.take(1) == [3]

    foreign = [
        *topics.shared(),
        *topics.of_node("hub"),
        *topics.of_edge(f"{NODE}0"),
        topics.of_application("app2"),
    ]
    own = {topic.name for topic in topics.of_edge(NODE)} | {topics.application("app1")}
    read = {topic.name for topic in foreign} | {topics.uplink(NODE)}
    write = (read | own) - {topics.uplink(NODE)}
    assert len(list(missing_topic_acls(new_admin(site), read, write))) == len(read) + len(write)
    with pytest.raises(KafkaAccessError, match="Missing ACLs"):
        await start(f"{NODE}0", role="edge", kafka_config=site.config_file)
