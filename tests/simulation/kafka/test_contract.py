"""What the nodes rely on in Kafka and librdkafka, or must cope with. The same tests run on the model and on a broker.

A test states what the real ones do. If the model fails it, correct the model.
"""

import time
from collections import Counter

import pytest
from confluent_kafka import (
    OFFSET_END,
    OFFSET_INVALID,
    TIMESTAMP_CREATE_TIME,
    TIMESTAMP_LOG_APPEND_TIME,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import OffsetSpec

from sluicemq.contracts.partitioner import partition_of
from tests.simulation.kafka.contract_clients import (
    TIMEOUT,
    Clients,
    Member,
    error_of,
    poll_until,
    read,
    write,
)

pytestmark = pytest.mark.integration

UNCOMMITTED = {"isolation.level": "read_uncommitted"}
SHORTEST_SESSION = 6.0
"""Seconds. A broker refuses a shorter session timeout."""


@pytest.fixture
def clients(kafka, unique):
    clients = Clients(kafka.bootstrap, unique)
    yield clients
    clients.close()


@pytest.fixture
def topic(clients):
    return clients.topic()


def transact(producer, topic, *values, ending="commit"):
    """`ending` is `commit`, `abort`, or None to leave the transaction open."""
    producer.begin_transaction()
    write(producer, topic, *values)
    if ending:
        getattr(producer, f"{ending}_transaction")(TIMEOUT)


def position(consumer, topic):
    return consumer.position([TopicPartition(topic, 0)])[0].offset


def test_markers_take_offsets_and_aborted_records_are_skipped(clients, topic):
    producer = clients.transactional()
    transact(producer, topic, b"a", b"b")
    transact(producer, topic, b"aborted", ending="abort")
    transact(producer, topic, b"c")
    clients.await_stable_end(topic, 7)
    assert read(clients.reader(topic)) == {0: b"a", 1: b"b", 5: b"c"}
    assert read(clients.reader(topic, UNCOMMITTED)) == {0: b"a", 1: b"b", 3: b"aborted", 5: b"c"}


def test_an_empty_transaction_leaves_no_marker(clients, topic):
    producer = clients.transactional()
    transact(producer, topic)
    transact(producer, topic, b"a")
    clients.await_stable_end(topic, 2)
    assert read(clients.reader(topic)) == {0: b"a"}


def test_read_committed_stops_at_an_open_transaction(clients, topic):
    plain, transactional = clients.producer(), clients.transactional()
    write(plain, topic, b"before")
    transact(transactional, topic, b"open", ending=None)
    write(plain, topic, b"after")
    reader = clients.reader(topic)
    assert read(reader) == {0: b"before"}
    assert clients.offset(topic, OffsetSpec.latest(), IsolationLevel.READ_COMMITTED) == 1
    assert clients.offset(topic, OffsetSpec.latest(), IsolationLevel.READ_UNCOMMITTED) == 3
    assert reader.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT) == (0, 1)
    transactional.commit_transaction(TIMEOUT)
    assert read(reader) == {1: b"open", 2: b"after"}


def test_committed_offsets_wait_for_an_open_transaction(clients, topic):
    consumer, producer = clients.consumer({"group.id": topic}), clients.transactional()
    place = TopicPartition(topic, 0)
    assert consumer.committed([place], TIMEOUT)[0].offset == OFFSET_INVALID
    for offset, end in (5, producer.commit_transaction), (9, producer.abort_transaction):
        producer.begin_transaction()
        offsets = [TopicPartition(topic, 0, offset, f"at {offset}")]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT)
        assert error_of(consumer.committed, [place], 0.5).code() == KafkaError._TIMED_OUT
        end(TIMEOUT)
        [committed] = consumer.committed([place], TIMEOUT)
        assert (committed.offset, committed.metadata) == (5, "at 5")


def test_the_position_passes_markers_and_aborted_records(clients, topic):
    producer, reader = clients.transactional(), clients.reader(topic)
    assert read(reader) == {}
    assert position(reader, topic) == OFFSET_INVALID
    transact(producer, topic, b"a")
    transact(producer, topic, b"aborted", ending="abort")
    clients.await_stable_end(topic, 4)
    assert reader.poll(TIMEOUT).offset() == 0
    assert position(reader, topic) == 1
    poll_until(lambda: position(reader, topic) == 4, reader)


def test_only_an_empty_fetch_reports_the_end_and_only_once(clients, topic):
    clients.fill(topic, b"a")
    reader = clients.reader(topic, {"fetch.wait.max.ms": 1_000})
    assert reader.poll(TIMEOUT).value() == b"a"
    assert reader.poll(0.3) is None
    end = reader.poll(TIMEOUT)
    assert (end.error().code(), end.offset()) == (KafkaError._PARTITION_EOF, 1)
    assert reader.poll(1.2) is None


def test_a_new_partition_waits_for_the_fetch_in_flight(clients, topic):
    other = clients.topic()
    clients.fill(other, b"a")
    reader = clients.reader(topic, {"fetch.wait.max.ms": 1_000})
    assert read(reader) == {}
    assert reader.poll(0.1) is None
    reader.incremental_assign([TopicPartition(other, 0, 0)])
    assert reader.poll(0.3) is None
    assert reader.poll(TIMEOUT).value() == b"a"


def test_consume_waits_for_its_count(clients, topic):
    clients.fill(topic, b"a")
    reader = clients.reader(topic, {"enable.partition.eof": False})
    assert reader.poll(TIMEOUT).value() == b"a"
    clients.fill(topic, b"b")
    began_at = time.monotonic()
    assert [message.value() for message in reader.consume(2, 1.0)] == [b"b"]
    assert time.monotonic() - began_at >= 0.99


@pytest.mark.parametrize(
    "limits",
    [{"queued.min.messages": 1}, {"queued.min.messages": 100, "queued.max.messages.kbytes": 1}],
    ids=["by count", "by size"],
)
def test_a_fetch_and_the_prefetched_records_are_bounded(clients, topic, limits):
    """What has not been fetched when it is deleted never arrives. A record larger than a fetch does."""
    for _ in range(10):
        clients.fill(topic, bytes(2_000))
    reader = clients.reader(topic, limits | {"fetch.message.max.bytes": 1_000})
    assert reader.poll(TIMEOUT).offset() == 0
    time.sleep(0.3)  # Fetching has no event.
    clients.delete_before(topic, 9)
    assert list(read(reader)) == [1, 9]


def test_a_seek_discards_prefetched_records(clients, topic):
    clients.fill(topic, b"a", b"b", b"c", b"d")
    reader = clients.reader(topic)
    assert reader.poll(TIMEOUT).offset() == 0
    reader.seek(TopicPartition(topic, 0, 3))
    assert position(reader, topic) == OFFSET_INVALID
    assert read(reader) == {3: b"d"}
    reader.seek(TopicPartition(topic, 0, 2))
    assert read(reader) == {2: b"c", 3: b"d"}


def test_a_pause_discards_prefetched_records(clients, topic):
    clients.fill(topic, b"a", b"b", b"c", b"d")
    reader, places = clients.reader(topic), [TopicPartition(topic, 0)]
    assert reader.poll(TIMEOUT).offset() == 0
    reader.pause(places)
    assert reader.poll(0.2) is None
    clients.delete_before(topic, 2)
    reader.resume(places)
    assert read(reader) == {2: b"c", 3: b"d"}


@pytest.mark.parametrize("steps", ["seek pause resume", "pause seek resume"])
def test_a_pause_keeps_a_seek(clients, topic, steps):
    clients.fill(topic, b"a", b"b", b"c")
    reader, place = clients.reader(topic), TopicPartition(topic, 0, 1)
    assert len(read(reader)) == 3
    for step in steps.split():
        getattr(reader, step)(place if step == "seek" else [place])
    assert read(reader) == {1: b"b", 2: b"c"}


def test_a_pause_outlasts_the_assignment(clients, topic):
    clients.fill(topic, b"a")
    reader, places = clients.reader(topic), [TopicPartition(topic, 0, 0)]
    assert read(reader) == {0: b"a"}
    reader.pause(places)
    reader.incremental_unassign(places)
    reader.incremental_assign(places)
    assert reader.poll(1.2) is None
    reader.resume(places)
    assert read(reader) == {0: b"a"}


def test_a_partition_is_assigned_once_and_sought_only_then(clients, topic):
    reader, places = clients.reader(topic), [TopicPartition(topic, 0, 0)]
    assert error_of(reader.incremental_assign, places).code() == KafkaError._CONFLICT
    reader.incremental_unassign(places)
    assert error_of(reader.incremental_unassign, places).code() == KafkaError._INVALID_ARG
    assert error_of(reader.seek, TopicPartition(topic, 1, 0)).code() == KafkaError._STATE


@pytest.mark.parametrize(
    ("offset", "reset", "expected"),
    [(0, "earliest", {2: b"c"}), (9, "earliest", {2: b"c"}), (0, "latest", {}), (OFFSET_END, "earliest", {})],
)
def test_an_offset_outside_the_log_is_reset_without_an_error(clients, topic, offset, reset, expected):
    clients.fill(topic, b"a", b"b", b"c")
    clients.delete_before(topic, 2)
    assert clients.offset(topic, OffsetSpec.earliest()) == 2
    assert read(clients.reader(topic, {"auto.offset.reset": reset}, offset)) == expected


def test_records_beyond_the_end_cannot_be_deleted(clients, topic):
    clients.fill(topic, b"a")
    assert error_of(clients.delete_before, topic, 2).code() == KafkaError.OFFSET_OUT_OF_RANGE
    clients.delete_before(topic, OFFSET_END)
    assert clients.offset(topic, OffsetSpec.earliest()) == 1


@pytest.mark.parametrize("late_values", [(), (b"late",)], ids=["at its commit", "at a write"])
def test_init_transactions_fences_the_earlier_producer(clients, topic, late_values):
    old = clients.transactional(topic)
    transact(old, topic, b"old", ending=None)
    new = clients.transactional(topic)
    assert clients.offset(topic, OffsetSpec.latest()) == 2
    for value in late_values:
        old.produce(topic, value)
    error = error_of(old.commit_transaction, TIMEOUT)
    assert (error.code(), error.fatal()) == (KafkaError._FENCED, True)
    assert error_of(old.produce, topic, b"later").code() == KafkaError._FATAL
    transact(new, topic, b"new")
    clients.await_stable_end(topic, 4)
    assert read(clients.reader(topic)) == {2: b"new"}


def test_the_broker_aborts_a_transaction_that_times_out(clients, topic):
    producer = clients.transactional(topic, {"transaction.timeout.ms": 2_000})
    transact(producer, topic, b"slow", ending=None)
    clients.await_stable_end(topic, 2)
    assert read(clients.reader(topic)) == {}
    error = error_of(producer.commit_transaction, TIMEOUT)
    assert (error.code(), error.fatal()) == (KafkaError._FENCED, True)


def test_a_transactional_producer_writes_only_in_a_transaction(clients, topic):
    producer = clients.transactional()
    assert error_of(producer.produce, topic, b"a").code() == KafkaError._STATE
    assert error_of(producer.commit_transaction, TIMEOUT).code() == KafkaError._STATE
    assert error_of(producer.abort_transaction, TIMEOUT).code() == KafkaError._STATE
    producer.begin_transaction()
    assert error_of(producer.begin_transaction).code() == KafkaError._STATE


def test_a_rebalance_revokes_only_what_moves_before_it_is_assigned(clients):
    topic, events = clients.topic(partitions=4), []
    first = Member(clients, topic, "first", events)
    poll_until(lambda: len(first.owned) == 4, first.consumer)
    second = Member(clients, topic, "second", events)
    poll_until(lambda: second.owned, first.consumer, second.consumer)
    moved = second.owned
    assert len(moved) == 2
    assert events == [
        ("first", "assign", {0, 1, 2, 3}),
        ("first", "revoke", moved),
        ("second", "assign", moved),
    ]
    second.consumer.close()
    poll_until(lambda: len(first.owned) == 4, first.consumer)
    assert events[3:] == [("second", "revoke", moved), ("first", "assign", moved)]


def test_an_outdated_member_cannot_commit_offsets(clients):
    topic, producer = clients.topic(partitions=2), clients.transactional()
    first = Member(clients, topic, "first")
    poll_until(lambda: first.owned, first.consumer)
    of_old_generation = first.consumer.consumer_group_metadata()
    second = Member(clients, topic, "second")
    poll_until(lambda: second.owned, first.consumer, second.consumer)
    of_former_member = second.consumer.consumer_group_metadata()
    second.consumer.close()
    poll_until(lambda: len(first.owned) == 2, first.consumer)
    offsets = [TopicPartition(topic, 0, 1)]
    for metadata, code in (
        (of_old_generation, KafkaError.ILLEGAL_GENERATION),
        (of_former_member, KafkaError.UNKNOWN_MEMBER_ID),
    ):
        producer.begin_transaction()
        error = error_of(producer.send_offsets_to_transaction, offsets, metadata, TIMEOUT)
        assert (error.code(), error.txn_requires_abort()) == (code, True)
        producer.abort_transaction(TIMEOUT)
    producer.begin_transaction()
    producer.send_offsets_to_transaction(offsets, first.consumer.consumer_group_metadata(), TIMEOUT)
    producer.commit_transaction(TIMEOUT)
    assert first.consumer.committed([TopicPartition(topic, 0)], TIMEOUT)[0].offset == 1


def static_pair(clients, session_timeout):
    """Two static members, which own a partition each."""
    topic = clients.topic(partitions=2)
    pair = [Member(clients, topic, name, is_static=True, session_timeout=session_timeout) for name in "ab"]
    poll_until(
        lambda: [len(member.owned) for member in pair] == [1, 1], *(member.consumer for member in pair)
    )
    return topic, *pair


def test_a_static_member_that_closes_stays_until_its_session_times_out(clients):
    _, staying, closing = static_pair(clients, SHORTEST_SESSION)
    closing.consumer.close()
    closed_at = time.monotonic()
    assert closing.owned == set()
    poll_until(lambda: len(staying.owned) == 2, staying.consumer)
    assert time.monotonic() - closed_at > SHORTEST_SESSION / 2


def test_a_static_member_that_unsubscribes_leaves(clients):
    _, staying, leaving = static_pair(clients, session_timeout=2 * TIMEOUT)
    leaving.consumer.unsubscribe()
    poll_until(lambda: len(staying.owned) == 2, staying.consumer, leaving.consumer)
    assert leaving.events[-1][1] == "revoke"


def test_a_static_member_that_returns_gets_its_partitions_without_a_rebalance(clients):
    topic, staying, closing = static_pair(clients, session_timeout=2 * TIMEOUT)
    owned, events = closing.owned, list(staying.events)
    closing.consumer.close()
    returned = Member(clients, topic, closing.name, is_static=True)
    poll_until(lambda: returned.owned, returned.consumer, staying.consumer)
    assert (returned.owned, staying.events) == (owned, events)


def test_a_static_member_is_fenced_by_one_with_its_name(clients, topic):
    old = Member(clients, topic, "twin", is_static=True)
    poll_until(lambda: old.owned, old.consumer)
    metadata, producer = old.consumer.consumer_group_metadata(), clients.transactional()
    new = Member(clients, topic, "twin", is_static=True)
    poll_until(lambda: new.owned, new.consumer)
    producer.begin_transaction()
    error = error_of(producer.send_offsets_to_transaction, [TopicPartition(topic, 0, 1)], metadata, TIMEOUT)
    assert (error.code(), error.txn_requires_abort()) == (KafkaError.FENCED_INSTANCE_ID, True)
    assert old.consumer.poll(TIMEOUT).error().code() == KafkaError._FATAL


def test_a_member_that_does_not_poll_loses_its_partitions(clients, topic):
    idle = Member(clients, topic, "idle", session_timeout=SHORTEST_SESSION)
    poll_until(lambda: idle.owned, idle.consumer)
    busy = Member(clients, topic, "busy")
    poll_until(lambda: busy.owned, busy.consumer)
    assert idle.owned == {0}
    assert idle.consumer.poll(TIMEOUT).error().code() == KafkaError._MAX_POLL_EXCEEDED


def test_the_producer_limits_a_record_with_its_key_and_headers(clients, topic):
    producer = clients.producer({"message.max.bytes": 1_000})
    producer.produce(topic, bytes(964))
    for record in {"value": bytes(965)}, {"key": bytes(965)}, {"headers": [("name", bytes(965))]}:
        assert error_of(producer.produce, topic, **record).code() == KafkaError.MSG_SIZE_TOO_LARGE
    assert producer.flush(TIMEOUT) == 0


def test_the_topic_limits_a_batch(clients):
    topic = clients.topic(settings={"max.message.bytes": "1000"})
    producer = clients.producer({"linger.ms": 1_000})
    assert write(producer, topic, bytes(930)) == [None]
    assert write(producer, topic, bytes(931)) == [KafkaError.MSG_SIZE_TOO_LARGE]
    assert write(producer, topic, bytes(600), bytes(600)) == [KafkaError.MSG_SIZE_TOO_LARGE] * 2
    assert write(producer, topic, b"next") == [None]
    assert list(read(clients.reader(topic))) == [0, 1]


def test_a_batch_is_no_larger_than_the_producer_allows(clients):
    topic = clients.topic(settings={"max.message.bytes": "1000"})
    producer = clients.producer({"linger.ms": 1_000, "batch.size": 1_000})
    assert write(producer, topic, *[bytes(600)] * 3) == [None] * 3


def test_a_rejected_record_makes_its_transaction_and_the_next_one_abort(clients):
    """The next one fails because the broker misses the rejected record's sequence number."""
    topic, producer = clients.topic(settings={"max.message.bytes": "1000"}), clients.transactional()
    transact(producer, topic, b"small", ending=None)
    assert write(producer, topic, bytes(2_000)) == [KafkaError.MSG_SIZE_TOO_LARGE]
    assert error_of(producer.commit_transaction, TIMEOUT).txn_requires_abort()
    producer.abort_transaction(TIMEOUT)
    error = error_of(transact, producer, topic, b"next")
    assert (error.code(), error.txn_requires_abort()) == (KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER, True)
    producer.abort_transaction(TIMEOUT)
    transact(producer, topic, b"last")
    clients.await_stable_end(topic, 5)
    assert read(clients.reader(topic)) == {3: b"last"}


@pytest.mark.parametrize("limit", [{"queue.buffering.max.messages": 2}, {"queue.buffering.max.kbytes": 1}])
def test_the_queue_is_full_until_its_reports_are_polled(clients, topic, limit):
    producer = clients.producer(limit)
    for _ in range(2):
        producer.produce(topic, bytes(500))
    clients.await_stable_end(topic, 2)
    with pytest.raises(BufferError):
        producer.produce(topic, bytes(500))
    assert producer.flush(TIMEOUT) == 0
    assert write(producer, topic, bytes(500)) == [None]


def test_a_queue_limit_of_0_is_no_limit(clients, topic):
    assert write(clients.producer({"queue.buffering.max.messages": 0}), topic, b"a", b"b") == [None, None]


def test_a_purge_reports_the_queued_records_and_writes_none(clients, topic):
    producer, errors = clients.producer({"linger.ms": 10_000}), []
    write(producer, topic, b"first")
    producer.produce(topic, b"purged", on_delivery=lambda error, _: errors.append(error.code()))
    producer.purge()
    assert producer.flush(TIMEOUT) == 0
    assert errors == [KafkaError._PURGE_QUEUE]
    clients.fill(topic, b"next")
    assert read(clients.reader(topic)) == {0: b"first", 1: b"next"}


def test_a_record_for_an_unknown_topic_waits_and_then_fails(clients, unique):
    impatient = clients.producer({"message.timeout.ms": 500})
    assert write(impatient, unique("missing"), b"a") == [KafkaError._MSG_TIMED_OUT]
    patient = clients.producer({"topic.metadata.propagation.max.ms": 500})
    assert write(patient, unique("missing"), b"a") == [KafkaError.UNKNOWN_TOPIC_OR_PART]


def test_clients_wait_for_a_topic_that_is_created_later(clients, unique):
    topic, producer = unique("late"), clients.producer()
    producer.produce(topic, b"a")
    assert producer.flush(0.3) == 1
    clients.topic(topic)
    assert producer.flush(TIMEOUT) == 0
    assert read(clients.reader(topic)) == {0: b"a"}


def test_an_unknown_topic_has_no_metadata_and_no_offsets(clients, unique):
    topic = unique("missing")
    found = clients.admin.list_topics(topic, TIMEOUT).topics[topic]
    assert (found.error.code(), found.partitions) == (KafkaError.UNKNOWN_TOPIC_OR_PART, {})
    error = error_of(clients.consumer().get_watermark_offsets, TopicPartition(topic, 0), TIMEOUT)
    assert error.code() == KafkaError._UNKNOWN_PARTITION


def test_a_record_for_an_unknown_partition_is_refused(clients, topic):
    producer = clients.producer()
    write(producer, topic, b"a")
    assert error_of(producer.produce, topic, b"b", partition=1).code() == KafkaError._UNKNOWN_PARTITION


def test_a_topic_is_created_once(clients, topic):
    with pytest.raises(KafkaException, match="TOPIC_ALREADY_EXISTS"):
        clients.topic(topic)


def test_a_record_keeps_its_parts_and_goes_to_the_partition_of_its_key(clients):
    topic, producer, reports = clients.topic(partitions=3), clients.producer(), []
    keys, headers = [b"%d" % number for number in range(12)], [("a", b"1"), ("a", None), ("b", b"")]
    for key in keys:
        producer.produce(topic, None, key, headers=headers, on_delivery=lambda _, sent: reports.append(sent))
    assert producer.flush(TIMEOUT) == 0
    assert Counter((sent.key(), sent.partition()) for sent in reports) == Counter(
        (key, partition_of(key, 3)) for key in keys
    )
    message = clients.reader(topic).poll(TIMEOUT)
    assert (message.value(), message.headers()) == (None, headers)


def test_the_producer_sets_the_time_by_which_records_are_found(clients, topic):
    producer, now_ms = clients.producer(), int(time.time() * 1_000)
    for age_ms in 3_000, 1_000, 2_000:
        producer.produce(topic, b"", timestamp=now_ms - age_ms)
    assert producer.flush(TIMEOUT) == 0
    assert clients.reader(topic).poll(TIMEOUT).timestamp() == (TIMESTAMP_CREATE_TIME, now_ms - 3_000)
    found = [clients.offset(topic, OffsetSpec.for_timestamp(now_ms - age_ms)) for age_ms in (3_000, 2_000, 0)]
    assert found == [0, 1, -1]


def test_the_broker_may_set_the_time(clients):
    topic, producer = clients.topic(settings={"message.timestamp.type": "LogAppendTime"}), clients.producer()
    before_ms, reports = int(time.time() * 1_000), []
    producer.produce(topic, b"", timestamp=1, on_delivery=lambda _, sent: reports.append(sent.timestamp()))
    assert producer.flush(TIMEOUT) == 0
    kind, at_ms = clients.reader(topic).poll(TIMEOUT).timestamp()
    assert kind == TIMESTAMP_LOG_APPEND_TIME
    assert before_ms <= at_ms <= time.time() * 1_000
    assert reports == [(kind, at_ms)]
