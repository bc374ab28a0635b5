"""A load balancer forgets an idle connection without a reset, so clients must close it first."""

import psutil
import pytest

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_config.sink import sink_options
from sluicemq.kafka_config.spark_timeouts import reading_options
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.clients import new_transactional_producer
from sluicemq.kafka_io.topics import create_topics
from tests.live.peers import eventually


def loaded(folder, text, bootstrap="kafka:9092"):
    (folder / "client.properties").write_text(text)
    return KafkaConnection.load(bootstrap, folder / "client.properties")


@pytest.mark.parametrize(
    ("value", "writers", "readers"), [(None, 180_000, 10_000), (5_000, 5_000, 5_000), (-1, 2**31 - 1, 10_000)]
)
def test_the_limit_reaches_spark(tmp_path, value, writers, readers):
    connection = loaded(tmp_path, "" if value is None else f"connections.max.idle.ms={value}")
    limits = [
        int(options(connection)["kafka.connections.max.idle.ms"])
        for options in (sink_options, reading_options)
    ]
    assert (limits, connection.ignored) == ([writers, readers], ())


@pytest.mark.integration
async def test_an_idle_connection_is_closed_and_the_next_transaction_works(kafka, tmp_path, unique):
    def sockets():
        return {connection.laddr for connection in psutil.Process().net_connections()}

    create_topics(kafka.bootstrap, [KafkaTopic(topic := unique("idle"), 1)], 1)
    before = sockets()
    producer = new_transactional_producer(
        loaded(tmp_path, "connections.max.idle.ms=1000", kafka.bootstrap), topic
    )
    producer.init_transactions(60)
    for _ in range(2):
        producer.begin_transaction()
        producer.produce(topic, b"x")
        producer.commit_transaction(60)
        used = sockets() - before
        assert used
        await eventually(lambda used=used: not used & sockets(), "the idle connections are closed")
