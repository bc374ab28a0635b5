"""I26: a group's position outlasts its offsets."""

import queue
from contextlib import closing
from types import SimpleNamespace

import pytest

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.clients import new_admin, new_consumer, new_producer
from sluicemq.kafka_io.groups.role import GroupRole, GroupSpec
from sluicemq.kafka_io.groups.worker import GroupWorker
from sluicemq.kafka_io.topics import create_topics, delete_records
from tests.new_topics import await_leaders

pytestmark = pytest.mark.integration


class Reader(GroupRole):
    def __init__(self):
        self.states = queue.SimpleQueue()

    def load(self, takeover):
        start = takeover.resume_offset(takeover.committed.offset, may_replay=True)
        return SimpleNamespace(next_offset=start, loaded=(start, takeover.committed.metadata))

    def process(self, batch):
        for state in batch.states.values():
            self.states.put(state.loaded)

    def idle_seconds(self, _states):
        return 0.02


def test_an_idle_partitions_offset_is_copied_and_a_gap_counts_once(kafka, unique):
    def resume_and_expire():
        worker = GroupWorker(spec, reader := Reader())
        worker.start()
        try:
            return reader.states.get(timeout=60)
        finally:
            worker.stop()
            admin.delete_consumer_groups([topic])[topic].result()

    topic, log, gaps, admin = unique("t"), unique("positions"), [], new_admin(kafka.bootstrap)
    create_topics(kafka.bootstrap, wanted := [KafkaTopic(topic, 1), KafkaTopic(log, 1)], 1)
    await_leaders(kafka.bootstrap, wanted)
    spec = GroupSpec(
        name="reader",
        kafka=kafka.bootstrap,
        group=topic,
        topic=topic,
        client_id="reader",
        session_timeout_ms=6_000,
        transactional_id=lambda _: topic,
        positions=log,
        count_deleted=gaps.append,
        fetches=False,
    )
    producer = new_producer(kafka.bootstrap)
    for _ in range(10):
        producer.produce(topic, b"")
    assert producer.flush(60) == 0
    with closing(new_consumer(kafka.bootstrap, {"group.id": topic})) as earlier:
        earlier.committed([TopicPartition(topic, 0)], 60)  # until the group has a coordinator
        earlier.commit(offsets=[TopicPartition(topic, 0, 3, "marks")], asynchronous=False)
    assert resume_and_expire() == resume_and_expire() == (3, "marks")
    delete_records(kafka.bootstrap, topic, {0: 8})
    assert resume_and_expire() == resume_and_expire() == (8, "marks")
    assert sum(gaps) == 5
