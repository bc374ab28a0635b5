"""A sink and the status view on the secured cluster, with the documented ACLs, while a broker is frozen."""

import signal
from contextlib import closing

import pytest

from admin.cluster.cluster import ClusterSettings, open_cluster
from admin.kafka_topics import topic_administration
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.stores.messages import MessageRange, MessageStore
from tests.sinks.process import sink_process, wait_until_started
from tests.sluicemq.stores.servers import eventually

pytestmark = pytest.mark.long

PARTITIONS = 3  # one per broker


@pytest.mark.timeout(600)
def test_sink_and_status_outlast_a_frozen_broker(secured_cluster, unique, tmp_path):
    topics, url = KafkaTopics(unique("sink")), f"sqlite:///{tmp_path}/messages.db"
    kafka = secured_cluster.restricted(topics.prefix)
    with topic_administration(secured_cluster.connection) as administration:
        administration.create([KafkaTopic(topics.publishes, PARTITIONS), KafkaTopic(topics.states, 1)])
    SettingsLog(kafka, topics).write_version()
    producer = new_producer(kafka)

    def publish_and_wait(number):
        for partition in range(PARTITIONS):
            producer.produce(topics.publishes, b"%d" % number, b"t", partition, headers=[("qos", b"1")])
        assert producer.flush(120) == 0
        eventually(lambda: store.last_offset("t") >= number * PARTITIONS)

    def sink_is_healthy(cluster):
        overview = cluster.overview()
        return len(overview.sinks) == 1 and overview.warnings == ["No gateway is running."]

    arguments = [
        "--kafka-config",
        str(kafka.config_file),
        "--topic-prefix",
        topics.prefix,
        "--interval-ms",
        "500",
    ]
    with (
        closing(MessageStore(url)) as store,
        sink_process("sinks.messages.job", [*arguments, "--database", url], tmp_path, {}) as sink,
        open_cluster(ClusterSettings(kafka, topics.prefix)) as opened_before,
    ):
        wait_until_started(sink)
        publish_and_wait(1)
        eventually(lambda: sink_is_healthy(opened_before))
        leader = producer.list_topics(topics.states, 60).topics[topics.states].partitions[0].leader
        secured_cluster.signal(leader, signal.SIGSTOP)
        try:
            publish_and_wait(2)
            with open_cluster(ClusterSettings(kafka, topics.prefix)) as opened_after:
                eventually(lambda: sink_is_healthy(opened_before) and sink_is_healthy(opened_after))
        finally:
            secured_cluster.signal(leader, signal.SIGCONT)
            secured_cluster.wait_in_sync()
        assert [message.payload for message in store.find(MessageRange("t"))] == [b"1"] * PARTITIONS + [
            b"2"
        ] * PARTITIONS
