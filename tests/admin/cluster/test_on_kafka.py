"""Cluster monitoring against a real Kafka."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from admin.cluster.cluster import ClusterSettings, ObservedCluster
from admin.cluster.kafka import KafkaObserver
from admin.cluster.sinks import SinkUrls
from admin.errors import KafkaUnavailableError
from admin.kafka_topics import topic_administration
from admin.stack.integrations import WORKER_ID, forget_removed
from admin.stack.stack_kafka import StackKafka
from sluicemq.contracts import session_census, state_record
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.admin.cluster.fakes import GATEWAY, ROUTER, WEBHOOK
from tests.conftest import LiveKafka
from tests.live.peers import eventually

pytestmark = [pytest.mark.integration, pytest.mark.timeout(200)]


@pytest.fixture
def names(kafka: LiveKafka, unique: Callable[[str], str]) -> KafkaTopics:
    """A cluster's topics, which exist."""
    names = KafkaTopics(unique("seen"))
    with topic_administration(kafka.bootstrap) as administration:
        administration.create([*names.shared(2, 1, 1, 1, 1, 1), *names.of_node("gw1")])
    SettingsLog(kafka.bootstrap, names).write_version()
    return names


@pytest.fixture
def cluster(kafka: LiveKafka, names: KafkaTopics, tmp_path: Path) -> Iterator[ObservedCluster]:
    """A cluster with no running components."""
    sinks = SinkUrls(f"sqlite:///{tmp_path}/s.db", f"sqlite:///{tmp_path}/m.db", f"sqlite:///{tmp_path}/h.db")
    cluster = ObservedCluster(ClusterSettings(kafka.bootstrap, names.prefix, sinks))
    yield cluster
    cluster.close()


def produce(kafka: LiveKafka, topic: str, *records: tuple[bytes | None, bytes | None]) -> None:
    """Write records."""
    producer = Producer({"bootstrap.servers": kafka.bootstrap})
    for key, value in records:
        producer.produce(topic, value, key)
    assert producer.flush(60) == 0


async def test_states_are_followed_and_forgotten(
    kafka: LiveKafka, names: KafkaTopics, cluster: ObservedCluster
) -> None:
    assert cluster.overview().nodes.living == 0
    produce(
        kafka, names.states, state_record.encode(GATEWAY), state_record.encode(ROUTER), (b"x", b"nothing")
    )
    await eventually(
        lambda: list(cluster.node_roles) == ["gw1"] and cluster.overview().router.state == "running",
        "both are seen",
        100,
    )
    assert cluster.overview().nodes.living == 1
    produce(kafka, names.states, state_record.encode(replace(GATEWAY, is_stopped=True)))
    await eventually(lambda: cluster.overview().nodes.stopped == ["gw1"], "it is seen to stop", 100)
    cluster.forget_node("gw1")
    assert list(cluster.node_roles) == []
    again = ObservedCluster(ClusterSettings(kafka.bootstrap, names.prefix))  # reads it from Kafka
    assert not again.node_roles
    again.close()


def test_a_stack_forgets_only_its_own_removed_integrations(kafka, names):
    kept, removed = (replace(WEBHOOK, name=name, worker=WORKER_ID) for name in ("kept", "removed"))
    produce(kafka, names.states, *map(state_record.encode, (kept, removed, WEBHOOK)))
    connection = KafkaConnection(kafka.bootstrap)
    forget_removed(StackKafka(connection, names, TopicOverrides(), is_embedded=True), ["kept"])
    assert set(SettingsLog(connection, names).read().reports()) == {kept, WEBHOOK}


def test_topics(kafka: LiveKafka, names: KafkaTopics, cluster: ObservedCluster) -> None:
    produce(kafka, names.publishes, *((b"a/b", b"x" * 100) for _ in range(5)))
    listed = cluster.topics.names({"gw1": "combined"})
    assert listed == cluster.topics.names({})
    described = {topic.name: topic for topic in cluster.topics.describe(listed, {"gw1": "combined"})}
    assert {name: topic.differences for name, topic in described.items() if topic.differences} == {}
    publishes = described[names.publishes]
    assert (publishes.role, publishes.partitions, publishes.records, publishes.replicas) == (
        "publishes",
        2,
        5,
        1,
    )
    assert publishes.size_bytes > 500
    assert publishes.retention_ms == 7 * 86_400_000
    assert described[names.states].is_compacted
    assert {topic.role for topic in described.values()} >= {"node", "sessions", "states", "historical"}
    [missing] = cluster.topics.describe([names.downlink("gw2")], {"gw2": "combined"})
    assert (missing.partitions, missing.differences[0].found) == (0, "missing")


def test_consumer_group_offsets_and_lag(
    kafka: LiveKafka, names: KafkaTopics, cluster: ObservedCluster
) -> None:
    produce(kafka, names.session_requests, *((b"c", b"{}") for _ in range(5)))
    group = sessions_group(names.prefix)
    consumer = Consumer({"bootstrap.servers": kafka.bootstrap, "group.id": group})
    place = TopicPartition(names.session_requests, 0, 3, session_census.encode(Census(12, 4)))
    consumer.commit(offsets=[place], asynchronous=False)
    consumer.close()
    assert cluster.overview().sessions.total == 12
    by_name = {group.name: group for group in cluster.readers.describe(cluster.readers.names())}
    sessions = by_name[group]
    assert (sessions.kind, sessions.lag, sessions.members) == ("sessions", 2, [])
    assert [(partition.offset, partition.end) for partition in sessions.partitions] == [(3, 5)]
    assert by_name["router"].kind == "router"
    assert {group.lag for group in by_name.values() if group.kind == "sink"} == {0}


@pytest.mark.long
def test_unreachable_kafka_raises_on_every_call() -> None:
    observer = KafkaObserver("127.0.0.1:1")
    for _ in range(3):
        with pytest.raises(KafkaUnavailableError, match=r"No Kafka answers at 127\.0\.0\.1:1"):
            observer.group_names()
    observer.close()
