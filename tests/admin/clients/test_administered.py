"""Client administration over Kafka: reads, writes and timeouts."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest
from confluent_kafka import Message, Producer, TopicPartition

from admin.clients import administered, commands, follower, publishing
from admin.clients.administered import AdministeredClients, open_clients
from admin.clients.errors import ClusterTimeoutError, NotReadyError
from admin.clients.follower import LOADING, UNREACHABLE, UP
from admin.clients.view import follow_cluster
from sluicemq.contracts import (
    command_answer,
    delayed_record,
    publish_record,
    retained_record,
    session_event,
    session_record,
)
from sluicemq.contracts.command_answer import DONE, MOVED, NO_SESSION, CommandAnswer
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.session_event import DISCONNECT, CommandGiven
from sluicemq.contracts.session_record import CONNECTED, OFFLINE, SessionRecord
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.topics import partition_count

pytestmark = pytest.mark.integration

TIMEOUT = 120.0
SESSION = SessionRecord(CONNECTED, "gw1", "b", "c1", 60, 5, "DEVICE", 7, is_persistent=True)

Take = Callable[[Message], None]


class Harness:
    """An open cluster with fake gateways."""

    def __init__(self, kafka: str, prefix: str) -> None:
        self.topics = topics = KafkaTopics(prefix)
        self._producer = Producer({"bootstrap.servers": kafka})
        for topic in (
            topics.sessions, topics.subscriptions, topics.retained, topics.session_requests, topics.publishes,
            topics.command_answers, topics.delayed,
        ):  # fmt: skip
            self._producer.list_topics(topic, TIMEOUT)  # the mock cluster creates it
        self.kafka = kafka
        self.cluster: AdministeredClients = open_clients(kafka, prefix, None)

    def write(self, topic: str, key: bytes, value: bytes | None, **fields: object) -> None:
        self._producer.produce(topic, value, key, **fields)  # type: ignore[arg-type] # a test's own
        assert self._producer.flush(60) == 0

    def put(self, client_id: str, session: SessionRecord) -> None:
        self.write(
            self.topics.sessions, session_record.session_key(client_id), session_record.encode(session)
        )

    def sees(self, predicate: Callable[[], object]) -> bool:
        return self.cluster.view.follower.wait_for(lambda: bool(predicate()), TIMEOUT)

    def answer(self, answer: CommandAnswer) -> None:
        key, value = command_answer.encode_key(answer), command_answer.encode_value(answer)
        self.write(self.topics.command_answers, key, value, partition=0)

    @contextmanager
    def reading(self, topic: str, take: Take) -> Iterator[None]:
        """Consume a topic in the background."""
        over, count = threading.Event(), partition_count(self.kafka, topic)

        def read() -> None:
            consumer = new_consumer(self.kafka)
            consumer.assign([TopicPartition(topic, partition, 0) for partition in range(count)])
            while not over.is_set():
                message = consumer.poll(0.1)
                if message is not None and message.error() is None:
                    take(message)
            consumer.close()

        thread = threading.Thread(target=read)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()


@pytest.fixture
def harness(
    mock_kafka: str, unique: Callable[[str], str], monkeypatch: pytest.MonkeyPatch
) -> Iterator[Harness]:
    """A loaded view of existing topics."""
    monkeypatch.setattr(commands, "create_topics", lambda *_: None)
    made = Harness(mock_kafka, unique("admin"))
    try:
        assert made.sees(lambda: made.cluster.view.follower.status().state == UP)
        yield made
    finally:
        made.cluster.close()


def test_records_reach_the_view_and_malformed_ones_are_skipped(harness: Harness) -> None:
    topics, view = harness.topics, harness.cluster.view
    for topic in (topics.sessions, topics.subscriptions, topics.retained):
        harness.write(topic, b"\xff", b"poison")
    harness.put("id", SESSION)
    record = RetainedRecord(
        PublishRecord("r", b"kept", qos=1, properties=MessageProperties(content_type="text")), 0, 5
    )
    harness.write(topics.retained, b"r", b"kept", headers=retained_record.encode_headers(record))
    assert harness.sees(lambda: view.sessions.get("id") and view.retained.get("r"))
    with view.reading():
        held = view.retained.get("r")
    whole = harness.cluster.payloads.read("r", held.place)
    assert (whole.payload, whole.properties.content_type) == (b"kept", "text")


def test_a_command_is_answered_and_its_effect_awaited(harness: Harness) -> None:
    """Unrelated and malformed replies are skipped, and a command for a reconnecting client is retried."""
    harness.put("id", SESSION)
    assert harness.sees(lambda: harness.cluster.view.sessions.get("id"))
    given: list[CommandGiven] = []

    def decide(message: Message) -> None:
        event = session_event.decode_event(message.value())
        assert isinstance(event, CommandGiven)
        assert (message.key(), event.action) == (b"id", DISCONNECT)
        given.append(event)
        harness.write(harness.topics.command_answers, b"\xff", b"poison", partition=0)
        harness.answer(CommandAnswer("another's", NO_SESSION))
        harness.answer(CommandAnswer(event.command, MOVED if len(given) < 3 else DONE))
        if len(given) == 3:
            harness.put("id", replace(SESSION, state=OFFLINE, ended_at_ms=9))

    with harness.reading(harness.topics.session_requests, decide):
        harness.cluster.disconnect("id")
    assert len({event.command for event in given}) == 3
    assert harness.cluster.view.sessions.connected == 0


def test_command_timeout(harness: Harness, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(commands, "TIMEOUT_SECONDS", 1.0)
    with pytest.raises(ClusterTimeoutError, match="may still take effect"):
        harness.cluster.commands.send("id", DISCONNECT)


def test_an_answered_command_without_effect_times_out(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A stalled gateway has the command but has not closed the connection."""
    harness.put("id", SESSION)
    assert harness.sees(lambda: harness.cluster.view.sessions.get("id"))
    monkeypatch.setattr(administered, "TIMEOUT_SECONDS", 3.0)

    def decide(message: Message) -> None:
        event = session_event.decode_event(message.value())
        assert isinstance(event, CommandGiven)
        harness.answer(CommandAnswer(event.command, DONE))

    with (
        harness.reading(harness.topics.session_requests, decide),
        pytest.raises(ClusterTimeoutError, match="has not ended yet"),
    ):
        harness.cluster.disconnect("id")


def test_newest_publish_offsets_per_partition(harness: Harness) -> None:
    assert set(harness.cluster.commands.newest_publishes()) == {-1}
    harness.write(harness.topics.publishes, b"t", b"1", partition=1)
    harness.write(harness.topics.publishes, b"t", b"2", partition=1)
    assert harness.cluster.commands.newest_publishes()[:2] == (-1, 1)


def test_publishing_waits_for_the_scheduler(harness: Harness) -> None:
    taken: list[tuple[int, PublishRecord, int]] = []

    def publish(message: Message) -> None:
        if message.value() is None:
            return
        topic, _ = delayed_record.decode_key(message.key())
        headers = record_headers(message)
        record = publish_record.decode(topic, message.value(), headers)
        taken.append((message.partition() or 0, record, delayed_record.decode_due(headers)))
        if record.topic == "a/b":
            harness.write(harness.topics.delayed, message.key() or b"", None, partition=message.partition())

    wanted = PublishRecord("a/b", b"x", qos=2, retain=True, properties=MessageProperties(content_type="t"))
    with harness.reading(harness.topics.delayed, publish):
        due = harness.cluster.publisher.publish(wanted)
        later = harness.cluster.publisher.publish(PublishRecord("$delayed/600/c", b"y"))
    partitions = partition_count(harness.kafka, harness.topics.delayed)
    assert taken[0] == (partition_of(b"a/b", partitions), wanted, due)
    assert later - due >= 600_000  # returned without waiting


def test_publishing_times_out_without_a_gateway(harness: Harness, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(publishing, "TIMEOUT_SECONDS", 1.0)
    with pytest.raises(ClusterTimeoutError, match="Kafka has the message"):
        harness.cluster.publisher.publish(PublishRecord("a", b"x"))


def test_reads_fail_while_kafka_is_unreachable(monkeypatch: pytest.MonkeyPatch) -> None:
    """Reads fail with the cause while the thread keeps retrying."""
    view, reader = follow_cluster("127.0.0.1:1", KafkaTopics())
    assert reader.status().state == LOADING
    with pytest.raises(NotReadyError, match="view is loading"), view.reading():
        pass

    def nobody(kafka: str, _topics: object) -> int:
        raise KafkaNotReadyError(f"Kafka at {kafka} does not answer")

    monkeypatch.setattr(follower, "partition_counts", nobody)
    reader.start()
    assert reader.wait_for(lambda: reader.status().state == UNREACHABLE, TIMEOUT)
    with pytest.raises(NotReadyError, match="does not answer"), view.reading():
        pass
    reader.stop()
