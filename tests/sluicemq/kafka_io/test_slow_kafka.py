"""Slow is not down (I17): a late answer is waited for, and a failure adds no load."""

import re
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from unittest.mock import Mock

import pytest

from bench.relay import KafkaRelay
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import KafkaError, KafkaException, TopicPartition, shared_clients
from sluicemq.kafka_io.clients import (
    MAX_IN_FLIGHT,
    new_best_effort_producer,
    new_consumer,
    new_transactional_producer,
)
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.topics import create_topics
from sluicemq.kafka_io.transactions import transaction
from tests.new_topics import await_leaders
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration

PRODUCE, ADD_OFFSETS_TO_TXN = 0, 25


@pytest.fixture
def brokers():
    with closing(MockCluster()) as cluster:
        cluster.create("t", 2)
        cluster.write("t", [(b"a", b"0"), (b"b", b"1")])
        yield cluster


def spy(monkeypatch, owner, name):
    monkeypatch.setattr(owner, name, spied := Mock(side_effect=getattr(owner, name)))
    return spied


def test_a_late_answer_is_waited_for_and_measured(brokers, monkeypatch):
    offsets = Offsets(brokers.bootstrap)
    assert offsets.ends("t") == {0: 2, 1: 0}
    requests = spy(monkeypatch, shared_clients.shared_clients(brokers.bootstrap).queries, "list_offsets")
    brokers.slow_down(1_500)
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(offsets.end, ["t"] * 4)) == [2] * 4
    assert requests.call_count == 4
    assert round_trip(brokers.bootstrap).seconds >= 1.5


def test_no_request_for_offsets_is_sent_while_a_leader_is_unknown(brokers, monkeypatch):
    """It can abort the process."""
    brokers.elect("t", -1, 1)
    requests = spy(
        monkeypatch, shared_clients.shared_clients(brokers.bootstrap).queries._admin, "list_offsets"
    )
    offsets = Offsets(brokers.bootstrap, timeout=0.5)
    for partitions in ([("t", 0), ("t", 1)], [("t", 0), ("t", 2)], [("t", 0), ("missing", 0)]):
        with pytest.raises(KafkaException):
            offsets.ends_of(partitions)
    assert not requests.called
    assert Offsets(brokers.bootstrap).end("t") == 2


def test_queries_and_reads_share_their_clients(brokers, monkeypatch):
    made = [spy(monkeypatch, shared_clients, name) for name in ("QueryClient", "new_consumer")]
    for committed in (True, False) * 3:
        end = Offsets(brokers.bootstrap, committed=committed).end("t")
        assert len(RangeReader(brokers.bootstrap).latest("t", 0, 0, end)) == 2
    assert [client.call_count for client in made] == [1, 1]


def test_a_consumer_that_nobody_borrows_is_closed(brokers, monkeypatch):
    closed = threading.Event()
    monkeypatch.setattr(shared_clients, "_LINGER", 0.0)
    monkeypatch.setattr(shared_clients, "new_consumer", lambda *_: Mock(close=closed.set))
    with shared_clients.shared_clients(brokers.bootstrap).range_consumer():
        assert not closed.is_set()
    assert closed.wait(60)


@pytest.mark.system
def test_a_slow_kafka_is_reachable(mock_kafka):
    with KafkaRelay(mock_kafka, round_trip=2.1) as relay:
        assert check_access(relay.bootstrap)


def test_a_client_pauses_between_connections_that_a_broker_closes():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        began_at = time.monotonic()
        with closing(new_consumer(f"127.0.0.1:{server.getsockname()[1]}")) as consumer:
            consumer.assign([TopicPartition("t", 0, 0)])
            for _ in range(6):
                server.accept()[0].close()
            assert time.monotonic() - began_at > 1.0  # a lower bound, which a slow machine also meets


def test_best_effort_records_gather_in_batches_while_kafka_is_busy(brokers):
    """A broker serves one request of a connection at a time, so a request for each record would pile up."""
    count = 10 * MAX_IN_FLIGHT
    with KafkaRelay(brokers.bootstrap.split(",")[0]) as relay:
        producer = new_best_effort_producer(relay.bootstrap, {"message.timeout.ms": 0})
        producer.produce("t", b"connects", partition=0)
        assert not producer.flush(60)
        with relay.stalled():
            for _ in range(count):
                producer.produce("t", b"", partition=0)
                producer.flush(0.002)
        assert not producer.flush(60)
    assert 1 < relay.requests[PRODUCE] < count / 2


def test_a_transaction_that_follows_another_closely_is_retried_at_once(brokers):
    lines = Mock()
    settings = {"debug": "protocol,broker", "logger": lines, "log_level": 7, "transaction.timeout.ms": 30_000}
    producer = new_transactional_producer(brokers.bootstrap, "id", settings)
    producer.init_transactions(60)
    brokers.fail_next(ADD_OFFSETS_TO_TXN, KafkaError.CONCURRENT_TRANSACTIONS)
    with (
        closing(new_consumer(brokers.bootstrap)) as group,
        transaction(producer, brokers.bootstrap) as opened,
    ):
        opened.send_offsets([TopicPartition("t", 0, 1)], group.consumer_group_metadata())
    producer.poll(0)
    logged = "\n".join(call.args[-1] for call in lines.log.call_args_list)
    [pause_ms] = re.findall(r"Retrying AddOffsetsToTxnRequest .* in (\d+)ms", logged)
    assert int(pause_ms) < 20


def test_transaction_markers_count_as_progress(kafka, unique):
    """Aborted transactions are what compaction leaves of committed ones: a marker each, and no record to read."""
    topic = KafkaTopic(unique("markers"), 1, {})
    create_topics(kafka.bootstrap, [topic], replication=1)
    await_leaders(kafka.bootstrap, [topic])
    producer = new_transactional_producer(kafka.bootstrap, topic.name)
    producer.init_transactions(60)
    for number in range(41):
        with suppress(InterruptedError), transaction(producer, kafka.bootstrap) as opened:
            opened.produce(topic.name, bytes(300 << 10), b"key")  # one for each fetch
            opened.flush()
            if number < 40:
                raise InterruptedError
    end = Offsets(kafka.bootstrap, committed=False).end(topic.name)
    with KafkaRelay(kafka.bootstrap, round_trip=0.1) as relay:
        [record] = RangeReader(relay.bootstrap, timeout=3.0).latest(topic.name, 0, 0, end)
    assert record.offset() == 80
