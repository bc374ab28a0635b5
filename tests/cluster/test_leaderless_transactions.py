"""The Kafka that we ship completes a transaction whose partition has no leader. 4.3.0 to 4.4.0 do not (KAFKA-20734)."""

from contextlib import closing

import pytest

from sluicemq.kafka_io import NewTopic, TopicPartition
from sluicemq.kafka_io.clients import new_admin, new_consumer, new_transactional_producer
from tests.cluster.test_frozen_leader_transactions import retried
from tests.live.peers import eventually
from tests.secured_kafka import BROKERS, secured_kafka

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

ONE_REPLICA = {
    "min.insync.replicas": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


async def test_a_committed_record_is_read_once_its_leader_returns(tmp_path):
    with secured_kafka(tmp_path, lambda _: ONE_REPLICA) as cluster:
        kafka, admin = cluster.connection, new_admin(cluster.connection)

        def leader_of(topic):
            return admin.list_topics(timeout=30).topics[topic].partitions[0].leader

        producer = new_transactional_producer(kafka, "leaderless", {"transaction.timeout.ms": 120_000})
        retried(lambda: producer.init_transactions(30))
        away = next(broker for broker in BROKERS if broker != leader_of("__transaction_state"))
        admin.create_topics([NewTopic("t", 1, replica_assignment=[[away]])])["t"].result()
        producer.begin_transaction()
        producer.produce("t", b"committed")
        assert producer.flush(120) == 0

        cluster.stop(away)
        await eventually(lambda: leader_of("t") == -1, "the partition has no leader", 120)
        retried(lambda: producer.commit_transaction(30))
        cluster.start(away)

        with closing(new_consumer(kafka, {})) as consumer:
            consumer.assign([TopicPartition("t", 0, 0)])
            record = consumer.poll(60)
        assert record is not None, "the transaction is still open"
        assert record.value() == b"committed"
