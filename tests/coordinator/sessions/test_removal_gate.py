"""An ended application's topic is deleted only when the router's position shows that it gets no more records."""

import threading
from contextlib import closing

import pytest

from coordinator.sessions import removal_gate
from coordinator.sessions.effects import RemoveTopic
from coordinator.sessions.removal_gate import RemovalGate
from coordinator.sessions.removals import Removals
from sluicemq.contracts import typed_json
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import KEY, POSITIONS, PositionRecord
from sluicemq.kafka_io.clients import new_producer

NEXT_YEAR_MS = 1 << 60


class Owner:
    """Each log has one record, in partition 0."""

    def __init__(self, kafka, topics, gate, monkeypatch):
        self.topics, self.gate, self.removals = topics, gate, Removals(0)
        self.removals.is_gated = True
        self.producer = new_producer(kafka, {"allow.auto.create.topics": True})
        for name in (topics.router, topics.publishes, topics.subscriptions):
            self.write(name, b"", 0)
        self.polls, read = threading.Semaphore(0), removal_gate.read_position
        monkeypatch.setattr(
            removal_gate, "read_position", lambda *given: (self.polls.release(), read(*given))[1]
        )

    def write(self, topic, value, partition):
        self.producer.produce(topic, value, KEY, partition)
        assert self.producer.flush(60) == 0

    def store(self, offset, versions):
        position = PositionRecord(1, dict.fromkeys("0123", offset), table_versions=versions)
        self.write(self.topics.router, typed_json.dump(position), POSITIONS)

    def deleted(self):
        """After the gate has judged the position as it is now."""
        self.gate.advance([self.removals])
        while self.polls.acquire(blocking=False):
            pass
        polls = 0
        while polls < 2 and self.gate._thread and self.gate._thread.is_alive():
            polls += self.polls.acquire(timeout=0.01)
        self.gate.advance([self.removals])
        return [
            effect.client_id for effect in self.removals.due(NEXT_YEAR_MS) if isinstance(effect, RemoveTopic)
        ]


@pytest.fixture
def owner(mock_kafka, unique, monkeypatch):
    monkeypatch.setattr(removal_gate, "POLL_SECONDS", 0.01)
    topics = KafkaTopics(unique("gate"))
    with closing(RemovalGate(mock_kafka, topics)) as gate:
        yield Owner(mock_kafka, topics, gate, monkeypatch)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("behind", "passed"),
    [((1, (1, 0)), (2, (1, 0))), ((2, (0, 0)), (2, (1, 0))), ((1, None), (2, None))],
    ids=["in-band routes and markers", "an older table", "no table versions"],
)
def test_a_deletion_waits_for_the_router_whatever_the_clock_says(owner, behind, passed):
    owner.store(*behind)
    owner.removals.queue("ended", 0)
    assert owner.deleted() == []
    assert owner.removals.next_deadline_ms is None
    owner.store(*passed)
    assert owner.deleted() == ["ended"]


def test_a_client_that_returns_keeps_its_topic_and_its_next_end_waits_anew(owner):
    owner.store(1, (1, 0))
    for client_id in ("ended", "back", "ended again"):
        owner.removals.queue(client_id, 0)
    assert owner.deleted() == []
    assert list(owner.removals.cancel("back"))
    owner.write(owner.topics.subscriptions, None, 0)
    owner.removals.queue("ended again", 0)
    owner.store(2, (1, 0))
    assert owner.deleted() == ["ended"]
    assert owner.deleted() == []
    owner.store(2, (2, 0))
    assert owner.deleted() == ["ended again"]


def test_nothing_waits_for_a_router_that_has_never_run(owner):
    owner.removals.put("restored", 0)
    assert owner.deleted() == ["restored"]
