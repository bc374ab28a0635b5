"""Delayed messages on a real Kafka: published once when due, recovered after a crash, and counted."""

import asyncio
import time
from collections.abc import Iterator

import pytest
from confluent_kafka import Message, Producer, TopicPartition

from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts import publish_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.records import position_of, record_headers
from tests.live.peers import Peer, eventually
from tests.nodes import Cluster, Starting

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

PARTITIONS = 3


class Log:
    """The committed records of a Kafka topic, without probes."""

    def __init__(self, kafka: str, topic: str) -> None:
        self.records: list[Message] = []
        self._consumer = new_consumer(kafka)
        self._consumer.assign([TopicPartition(topic, number, 0) for number in range(PARTITIONS)])

    def look(self) -> list[Message]:
        """All records so far."""
        while (message := self._consumer.poll(0.1)) is not None:
            if not (message.key() or b"").startswith((b"\0", b"$SYS/")):
                self.records.append(message)
        return self.records

    def close(self) -> None:
        self._consumer.close()


@pytest.fixture
def logs(cluster: Cluster) -> Iterator[tuple[Log, Log]]:
    """What was published, and what was delayed."""
    topics: KafkaTopics = cluster.topics
    found = Log(cluster.kafka, topics.publishes), Log(cluster.kafka, topics.delayed)
    yield found
    for log in found:
        log.close()


async def test_each_delayed_message_is_published_once_on_any_gateway(
    start: Starting, logs: tuple[Log, Log]
) -> None:
    published, delayed = logs
    (first, gw1), (second, _) = await asyncio.gather(start("gw1"), start("gw2"))
    peer = await Peer.connect(gw1, client_id="c1", properties=Properties(session_expiry_interval=600))
    began_ms = time.time_ns() // 1_000_000
    for number in range(40):
        properties = Properties(message_expiry_interval=30, user_properties=(("n", str(number)),))
        topic = f"$delayed/{1 + number % 3}/t/{number % 7}"
        assert await peer.publish(topic, str(number), 1 + number % 2, properties=properties) == 0

    await eventually(lambda: len(published.look()) >= 40, "all are published")
    await eventually(lambda: sum(m.value() is None for m in delayed.look()) == 40, "all are taken out")
    assert sorted(int(m.value() or b"") for m in published.look()) == list(range(40))
    for message in published.records:
        record = publish_record.decode(message.key(), message.value(), record_headers(message))
        number = int(record.payload)
        assert (record.topic, record.qos, record.client_id) == (f"t/{number % 7}", 1 + number % 2, "c1")
        assert record.properties.user_properties == (("n", str(number)),)
        assert (record.properties.published_at_ms or 0) >= began_ms + 1_000
        assert "due-at" not in dict(record_headers(message))
    counted = [gateway.counters for gateway in (first, second)]
    assert sum(counters.delayed_published for counters in counted) == 40
    assert sum(counters.delayed_accepted for counters in counted) == 40
    peer.client.drop()


async def test_the_delayed_message_quota_is_enforced(
    start: Starting, logs: tuple[Log, Log], cluster: Cluster
) -> None:
    """The quota is cluster-wide, and a tombstone withdraws a message."""
    _, delayed = logs
    starting = (start(node, delayed_max=3) for node in ("gw1", "gw2"))
    (first, gw1), (second, gw2) = await asyncio.gather(*starting)
    quota = second.coordinator.publishing.quota
    peer, other = await Peer.connect(gw1), await Peer.connect(gw2)
    for number in range(3):
        assert await peer.publish("$delayed/4294967/t", str(number), 1) == 0
    await eventually(lambda: quota.waiting == 3, "the other gateway counts them")
    for late in (peer, other):
        assert await late.publish("$delayed/4294967/t", "x", 1) == ReasonCode.QUOTA_EXCEEDED
    assert (first.counters.delayed_refused, second.counters.delayed_refused) == (1, 1)
    await eventually(lambda: len(delayed.look()) == 3, "they wait")
    withdrawn = delayed.records[1]
    producer = Producer({"bootstrap.servers": cluster.kafka})
    partition, _ = position_of(withdrawn)
    producer.produce(cluster.topics.delayed, None, withdrawn.key(), partition)
    assert producer.flush(30) == 0
    await eventually(lambda: quota.waiting == 2, "one waits no more")
    assert await other.publish("$delayed/4294967/t", "x", 1) == 0
    for each in (peer, other):
        each.client.drop()
