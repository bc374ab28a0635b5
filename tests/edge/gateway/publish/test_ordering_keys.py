"""Every part of a gateway that writes `tbmq.msg.all` follows the stored ordering rules."""

import pytest

from coordinator.sessions.effects import PublishWill
from coordinator.sessions.will_publications import WillPublications
from edge.mqtt.packets import Will
from sluicemq.contracts.ordering import DEFAULT_RULES, TopicPartitioner
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.session_record import StoredWill
from sluicemq.contracts.will_record import Will as WillRecord
from sluicemq.kafka_io.ordering import propose_rules
from sluicemq.kafka_io.transactions import fencing_producer, transaction
from tests.coordinator.publishing.test_batch_publisher import batch_publisher, records
from tests.live.peers import V3_1_1, Peer, eventually

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

PARTITIONER = TopicPartitioner(DEFAULT_RULES, 3)
BIRTH, DATA, COMMAND, DEATH = TOPICS = [
    f"spBv1.0/g/{kind}/n2" for kind in ("NBIRTH", "NDATA", "NCMD", "NDEATH")
]
BY_RULE = dict.fromkeys(TOPICS, PARTITIONER.partition(BIRTH.encode()))
BY_TOPIC = {topic: partition_of(topic.encode(), 3) for topic in TOPICS}


def published(cluster):
    found = records(cluster, cluster.topics.publishes)
    return {record.key().decode(): record.partition() for record in found if record.key().decode() in TOPICS}


@pytest.mark.parametrize("expected", [BY_RULE, BY_TOPIC], ids=["new cluster", "existing cluster"])
async def test_publishes_delayed_messages_wills_and_qos_2_agree(cluster, start, expected):
    assert BY_RULE[BIRTH] not in BY_TOPIC.values()
    if expected is BY_RULE:
        propose_rules(cluster.kafka, cluster.topics, DEFAULT_RULES)
    gateway, address = await start("gw1")
    node = await Peer.connect(address, V3_1_1, clean_start=False, will=Will(DEATH, b"x", 1))
    await node.publish(f"$delayed/1/{COMMAND}", "x")
    await node.publish(BIRTH, "x", 0, retain=True)
    await node.publish(DATA, "x", 2)
    node.client.drop()
    await eventually(lambda: gateway.counters.delayed_published, "the delayed message")
    await eventually(lambda: DEATH in published(cluster), "the will")
    assert published(cluster) == expected


def test_a_lost_gateways_will_is_written_by_the_rule(cluster):
    wills = WillPublications(batch_publisher(cluster))
    lost = [PublishWill("node", StoredWill("connection", WillRecord(DEATH, b"x")))]
    with transaction(fencing_producer(cluster.kafka, cluster.topics.prefix), cluster.kafka) as writing:
        wills.write(writing, wills.prepare(lost))
    assert published(cluster) == {DEATH: BY_RULE[DEATH]}
