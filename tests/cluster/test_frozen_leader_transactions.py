"""A leader freezes under a transaction. The brokers' `request.timeout.ms` decides how long Kafka holds it."""

import logging
import signal
import time

import pytest
from confluent_kafka.admin import ConfigResource

from sluicemq.kafka_io import KafkaException, NewTopic, TopicPartition
from sluicemq.kafka_io.admin.python_admin import new_python_admin
from sluicemq.kafka_io.clients import new_admin, new_consumer, new_transactional_producer
from tests.secured_kafka import BROKERS, secured_kafka

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

log = logging.getLogger(__name__)

SETTING = "request.timeout.ms"
ID = "frozen-leader"


def retried(call):
    until = time.monotonic() + 120
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable() or time.monotonic() > until:
                raise


@pytest.mark.parametrize(
    ("override", "timeout_ms"), [({}, 10_000), ({SETTING: "30000"}, 30_000)], ids=["documented", "default"]
)
def test_a_transaction_completes_when_the_request_for_its_marker_times_out(tmp_path, override, timeout_ms):
    # The frozen broker has no replica of the transaction log, as on a larger cluster. Otherwise the commit would wait
    # for it until the election, and the marker would go straight to the new leader.
    log_settings = ("num.partitions", "replication.factor", "min.isr")
    settings = {f"transaction.state.log.{name}": "1" for name in log_settings} | override
    with secured_kafka(tmp_path, lambda _: settings) as cluster:
        kafka, admin = cluster.connection, new_admin(cluster.connection)
        producer = new_transactional_producer(kafka, ID, {"transaction.timeout.ms": 120_000})
        retried(lambda: producer.init_transactions(30))
        [log_partition] = admin.list_topics(timeout=30).topics["__transaction_state"].partitions.values()
        coordinator = log_partition.leader
        resource = ConfigResource("broker", str(coordinator))
        assert admin.describe_configs([resource])[resource].result()[SETTING].value == str(timeout_ms)
        with new_python_admin(kafka, 30) as python_admin:
            [quorum] = python_admin.describe_metadata_quorum()["topics"][0]["partitions"]
        # A frozen controller would add its own election to the time.
        frozen = next(broker for broker in BROKERS if broker not in (coordinator, quorum["leader_id"]))
        replicas = [frozen, *(broker for broker in BROKERS if broker != frozen)]
        admin.create_topics([NewTopic("t", 1, replica_assignment=[replicas])])["t"].result()

        def write(value):
            producer.begin_transaction()
            producer.produce("t", value)
            assert producer.flush(120) == 0

        write(b"before")  # the coordinator connects to the leader for this marker
        retried(lambda: producer.commit_transaction(30))
        write(b"caught")
        cluster.signal(frozen, signal.SIGSTOP)
        frozen_at = time.monotonic()
        retried(lambda: producer.commit_transaction(30))

        survivors = ",".join(
            server
            for broker, server in zip(BROKERS, cluster.bootstrap.split(","), strict=True)
            if broker != frozen
        )
        consumer = new_consumer(kafka, {"bootstrap.servers": survivors})
        consumer.assign([TopicPartition("t", 0, 0)])

        def read():
            record = consumer.poll(120)
            assert record is not None
            return record.value()

        try:
            assert [read(), read()] == [b"before", b"caught"]
            held = time.monotonic() - frozen_at
            log.info("With %s=%d, Kafka held the transaction for %.1f s", SETTING, timeout_ms, held)
            write(b"after")
            retried(lambda: producer.commit_transaction(30))
            assert read() == b"after"
        finally:
            consumer.close()
    assert held >= timeout_ms / 1_000  # a new leader alone does not release it
