"""A backup's waits, on librdkafka's mock cluster. A thread answers markers in place of the router."""

import json
import threading
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest

from admin.backup import barriers
from admin.backup.barriers import await_router, await_uplinks
from admin.backup.logs import Logs
from admin.errors import AdminError
from sluicemq.contracts import router_record, typed_json
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.envelope import PUBLISH, Envelope
from sluicemq.contracts.link.leases import EdgeRecord, encode_edge
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.route_table import APP, APPSHARE, DEVICE, SHARE
from sluicemq.contracts.router_record import PositionRecord
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.clients import new_consumer, new_producer
from tests.sluicemq.kafka_io.test_drain_barrier import answer_to

pytestmark = pytest.mark.integration

PARTITIONS = 4  # of every topic that the mock cluster creates


def queue_topics(topics):
    return [topics.persisted, topics.shares, topics.application("app"), topics.application_share("t")]


@pytest.fixture
def write(mock_kafka):
    producer = new_producer(mock_kafka, {"allow.auto.create.topics": True})

    def write(topic, key, value, partition=0, headers=()):
        producer.produce(topic, value, key, partition, headers=list(headers))
        assert not producer.flush(60)

    return write


@pytest.fixture
def logs(mock_kafka, unique):
    topics = KafkaTopics(unique("backup"))
    names = [topics.publishes, topics.router, topics.edges, topics.downlink("n1"), topics.uplink("n1")]
    names += queue_topics(topics)
    creator = new_producer(mock_kafka, {"allow.auto.create.topics": True})
    for name in names:
        creator.list_topics(name, timeout=60)
    return Logs(mock_kafka, topics, SimpleNamespace(names=lambda _: names))


def destinations(topics, marker):
    if (routes := h.first(marker.headers(), h.ROUTES)) is None:
        yield topics.downlink("n1"), 0
    for route in json.loads(routes or "[]"):
        topic, key = {
            DEVICE: (topics.persisted, route["node"]),
            SHARE: (topics.shares, f"$share/{route['node']}/{PROBE_KEY}"),
            APP: (topics.application_prefix + route["node"], None),
            APPSHARE: (topics.application_share_prefix + route["node"], str(marker.partition())),
        }[route["kind"]]
        yield topic, partition_of(key.encode(), PARTITIONS) if key else 0


@contextmanager
def routing(logs, is_written=lambda _topic, _marker: True):
    stopping, producer = threading.Event(), new_producer(logs.kafka)

    def route():
        with closing(new_consumer(logs.kafka, {"fetch.wait.max.ms": 10})) as consumer:
            consumer.assign(
                [TopicPartition(logs.topics.publishes, partition, 0) for partition in range(PARTITIONS)]
            )
            while not stopping.is_set():
                if (marker := consumer.poll(0.05)) is not None:
                    for topic, partition in destinations(logs.topics, marker):
                        if is_written(topic, marker):
                            producer.produce(topic, b"", partition=partition, headers=answer_to(marker))
        producer.flush(60)

    thread = threading.Thread(target=route)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


def store_position(logs, write, state, topic):
    position = PositionRecord(1, {"0": 9}, **{state: {topic: {"0": 0}}})
    write(logs.topics.router, router_record.KEY, typed_json.dump(position), router_record.POSITIONS)


@pytest.mark.parametrize("number", range(4))
def test_each_topic_with_queues_must_be_routed(logs, number):
    held = queue_topics(logs.topics)[number]
    with routing(logs, lambda topic, _: topic != held), pytest.raises(AdminError, match="not caught up"):
        await_router(logs, 1, print)


@pytest.mark.parametrize("state", ["paused", "resumed"])
def test_a_topic_with_a_backlog_is_named(logs, write, state):
    store_position(logs, write, state, logs.topics.persisted)
    with (
        routing(logs),
        pytest.raises(AdminError, match=f"holds back the messages for {logs.topics.persisted}"),
    ):
        await_router(logs, 0.5, print)


def test_neither_a_paused_downlink_nor_a_new_generation_fails_it(logs, write, monkeypatch):
    monkeypatch.setattr(barriers, "_FIRST_ATTEMPT_SECONDS", 0.5)
    store_position(logs, write, "paused", downlink := logs.topics.downlink("n1"))
    with routing(logs, lambda topic, marker: topic != downlink and marker.offset() > 0):
        await_router(logs, 120, print)
    assert all(any(logs.ends(topic).values()) for topic in queue_topics(logs.topics))


def test_an_uplink_is_awaited_up_to_its_end_at_the_start(logs, write, monkeypatch):
    def publish():
        write(logs.topics.uplink("n1"), b"t", b"", headers=[Envelope(PUBLISH, "boot").header()])

    def forward(_seconds):
        publish()
        write(logs.topics.edges, b"n1", encode_edge(EdgeRecord(next_offset=1)))

    publish()
    assert await_uplinks(logs, 0) == {"n1"}
    monkeypatch.setattr(barriers, "time", SimpleNamespace(monotonic=barriers.time.monotonic, sleep=forward))
    assert await_uplinks(logs, 60) == set()
