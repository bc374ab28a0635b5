"""I28: a proof for any number of edges and partitions, with a model of Kafka and the router that keeps no history."""

import tracemalloc
from collections import Counter, deque
from types import SimpleNamespace

import pytest
from confluent_kafka import Message

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats import headers as h
from sluicemq.kafka_io import drain_barrier
from sluicemq.kafka_io.drain_barrier import UNKNOWN_PER_MARKER, DrainBarrier
from sluicemq.kafka_io.writing import Writer
from tests.sluicemq.kafka_io.test_drain_barrier import GENERATION, answer_to

TOPICS = KafkaTopics()


class Model:
    """It is the producer, the consumer and the source of offsets. Its producer's queue is as small as a real one's."""

    def __init__(self, edges, partitions, queue=100_000):
        self.nodes = {f"edge{number}": Counter() for number in range(edges)}
        """The number of markers that each has answered."""
        self.counts = {TOPICS.publishes: partitions}
        for node in self.nodes:
            self.counts |= {TOPICS.downlink(node): 1, TOPICS.uplink(node): 1}
        self.listings = self.most_new_topics = 0
        self._room, self._queue, self._answers, self._ends = queue, [], deque(), Counter()
        self._assigned, self._known = set(), set()

    def topics(self):
        self.listings += 1
        return self.counts

    def ends_of(self, partitions):
        return dict.fromkeys(partitions, 0)

    def assign(self, partitions):
        self._assigned = {partition.topic for partition in partitions}
        self.most_new_topics = max(self.most_new_topics, len(self._assigned - self._known))
        self._known |= self._assigned

    def unassign(self):
        self._assigned = set()

    def produce(self, _topic, _value, _key, partition, on_delivery, headers, **_):
        if len(self._queue) >= self._room:
            raise BufferError
        self._queue.append((partition, on_delivery, dict(headers)))

    def poll(self, _seconds):
        queued, self._queue = self._queue, []
        for partition, on_delivery, headers in queued:
            marker = Message(partition=partition, offset=self._ends[partition])
            self._ends[partition] += 1
            on_delivery(None, marker)
            assert h.ROUTES in headers, "a new query would answer it again"
            self._answers.append((headers[h.NODE].decode(), marker))

    def batch(self, size):
        records = []
        while self._answers and len(records) < size:
            node, marker = self._answers.popleft()
            assert TOPICS.downlink(node) in self._assigned
            self.nodes[node]["markers"] += 1
            records.append(Message(topic=TOPICS.downlink(node), value=b"", headers=answer_to(marker)))
        return SimpleNamespace(records=records)


@pytest.fixture
def barrier_on(monkeypatch):
    def barrier_on(model):
        writer = Writer("unused")
        writer._producer = model
        replacements = {
            "driver_writer": lambda _kafka: writer,
            "new_consumer": lambda *_: model,
            "Offsets": lambda *_, **__: model,
            "EndedApplications": lambda *_: SimpleNamespace(read=set),
            "request_leaders": lambda *_: True,
            "poll_batch": lambda _consumer, size, _seconds: model.batch(size),
        }
        for name, replacement in replacements.items():
            monkeypatch.setattr(drain_barrier, name, replacement)
        return DrainBarrier("unused", TOPICS, lambda: False)

    return barrier_on


@pytest.mark.parametrize(
    ("edges", "partitions"),
    [(150, 80), pytest.param(5_000, 256, marks=[pytest.mark.long, pytest.mark.timeout(900)])],
)
def test_a_proof_covers_every_downlink_in_bounded_memory(barrier_on, edges, partitions):
    model = Model(edges, partitions, queue=5_000)
    barrier = barrier_on(model)
    barrier.known_until = dict.fromkeys(model.counts, float("inf"))
    tracemalloc.start()
    try:
        assert barrier.passed(GENERATION, 600.0) == dict.fromkeys(range(partitions), 0)
        assert tracemalloc.get_traced_memory()[1] < 24 << 20
    finally:
        tracemalloc.stop()
    assert {answers["markers"] for answers in model.nodes.values()} == {partitions}
    assert barrier.later_markers == edges * partitions


def test_the_router_meets_a_few_new_downlinks_at_a_time(barrier_on):
    model = Model(200, 4)
    barrier = barrier_on(model)
    first = barrier.passed(GENERATION, 60.0)
    assert model.most_new_topics == UNKNOWN_PER_MARKER
    assert barrier.later_markers == 200 * 4
    assert barrier.passed(GENERATION, 60.0) == {source: offset + 200 for source, offset in first.items()}
    assert barrier.later_markers == 200 * 4
