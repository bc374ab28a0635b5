"""Replacing the consumer neither skips nor repeats a record."""

from types import SimpleNamespace

import pytest
from confluent_kafka import KafkaError, Message

from edge.gateway.delivery.applications import reader as module
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.clients import PREFETCHED_RECORDS, new_producer
from tests.live.peers import eventually

SHORT, LONG = {"fetch.wait.max.ms": 10}, {"fetch.wait.max.ms": 20}


@pytest.mark.integration
async def test_each_consumer_continues_after_the_last_record(mock_kafka, unique, monkeypatch):
    monkeypatch.setattr(module, "_QUIET_AFTER", 0.2)
    topic, producer, offsets = unique("app"), new_producer(mock_kafka, {"allow.auto.create.topics": True}), []
    reader = module.Reader(mock_kafka, "test", SHORT, LONG)

    def write():
        producer.produce(topic, b"", partition=0)
        assert not producer.flush(60)

    write()
    reader.begin(topic, 0, SimpleNamespace(take=lambda record: offsets.append(record.offset()), pump=list))
    try:
        await eventually(lambda: offsets and reader._is_quiet, "fetches become long")
        write()
        await eventually(lambda: 1 in offsets, "the second consumer reads")
        reader.hold(topic, True)
        write()
        reader.hold(topic, False)
        assert not reader._is_quiet
        await eventually(lambda: 2 in offsets, "the third consumer reads")
        assert offsets == [0, 1, 2]
        reader.end(topic)
        await eventually(lambda: reader._consumer is None, "it disconnects")
    finally:
        await reader.stop()


async def test_a_missing_acl_is_logged_once_with_the_topic(mock_kafka, unique, caplog):
    topic, reader = unique("app"), module.Reader(mock_kafka, "test", SHORT, None)
    reader.begin(topic, 0, None)
    for _ in range(2):
        reader._take(
            reader._generation, Batch([], errors=[KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED)])
        )
    await reader.stop()
    assert caplog.text.count(f"Read on {topic}") == 1


@pytest.mark.parametrize(
    ("count", "burst", "stays_quiet"),
    [(2, PREFETCHED_RECORDS, False), (2, PREFETCHED_RECORDS - 1, True), (1, PREFETCHED_RECORDS, True)],
)
async def test_a_burst_beside_other_topics_ends_the_long_fetches(
    mock_kafka, unique, count, burst, stays_quiet
):
    topics, reader = [unique("app") for _ in range(count)], module.Reader(mock_kafka, "test", SHORT, LONG)
    for topic in topics:
        reader.begin(topic, 0, SimpleNamespace(take=id, pump=list))
    reader._become_quiet(LONG)
    records = [Message(topic=topics[0], partition=0, offset=offset) for offset in range(burst)]
    reader._take(reader._generation, Batch(records, version=count))
    await reader.stop()
    assert reader._is_quiet == stays_quiet
