"""Transactions on a fake producer: commit, abort, and a bound on every wait."""

import threading
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer, TopicPartition

from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import KafkaConnection, transactions
from sluicemq.kafka_io.destinations import DestinationLostError
from sluicemq.kafka_io.transactions import fencing_producer, transaction

KAFKA = KafkaConnection("unused", timeout_ms=60_000)
IMPATIENT = KafkaConnection("unused", timeout_ms=5)


@pytest.fixture
def producer():
    return Mock(Producer, **{"flush.return_value": 0})


def calls(producer):
    return [name.split("_")[0] for name, _, _ in producer.method_calls]


def error(code):
    return KafkaException(KafkaError(code))


def test_a_block_that_ends_commits(producer):
    offsets = [TopicPartition("in", 0, 5)]
    with transaction(producer, KAFKA) as opened:
        opened.produce("out", b"value", b"key")
        opened.send_offsets(offsets, "group")
    assert calls(producer) == ["begin", "produce", "send", "flush", "commit"]
    assert producer.send_offsets_to_transaction.call_args.args[:2] == (offsets, "group")


def test_rejected_offsets_abort(producer):
    producer.send_offsets_to_transaction.side_effect = error(KafkaError.ILLEGAL_GENERATION)
    with pytest.raises(KafkaException, match="ILLEGAL_GENERATION"), transaction(producer, KAFKA) as opened:
        opened.send_offsets([], None)
    assert calls(producer) == ["begin", "send", "abort"]


def test_a_call_that_never_returns_is_abandoned_and_its_records_are_purged(producer, monkeypatch):
    """Long before the request timeout: librdkafka has stopped asking, so no answer can come."""
    monkeypatch.setattr(transactions, "_OFFSETS", 0.01)
    release = threading.Event()
    producer.send_offsets_to_transaction.side_effect = lambda *_: release.wait(60)
    producer.abort_transaction.side_effect = error(KafkaError._CONFLICT)
    with pytest.raises(KafkaNotReadyError, match="offsets"), transaction(producer, KAFKA) as opened:
        opened.send_offsets([], None)
    release.set()
    assert "purge" in calls(producer)
    assert "commit" not in calls(producer)


def test_offsets_are_waited_for_if_kafka_slows_down_meanwhile(producer, monkeypatch):
    kafka, checks = KafkaConnection("slowing down"), threading.Semaphore(0)
    trip = round_trip(kafka)
    limit = trip.limit
    monkeypatch.setattr(transactions, "_OFFSETS", 0.0)

    def slow_limit(*arguments):
        trip.observe(5.0)
        checks.release()
        return limit(*arguments)

    producer.send_offsets_to_transaction.side_effect = lambda *_: [checks.acquire() for _ in range(2)]
    with transaction(producer, kafka) as opened:
        monkeypatch.setattr(trip, "limit", slow_limit)
        opened.send_offsets([], None)
    assert calls(producer) == ["begin", "send", "flush", "commit"]


def test_a_full_queue_is_waited_for_and_an_oversize_record_is_dropped(producer, monkeypatch):
    monkeypatch.setattr(transactions, "record_limit", lambda *_: 3 << 20)
    producer.produce.side_effect = [BufferError, None]
    with transaction(producer, KAFKA) as opened:
        opened.produce("out", b"", b"waits")
        opened.produce("out", bytes(4 << 20), b"oversize")
    assert calls(producer) == ["begin", "produce", "poll", "produce", "flush", "commit"]


def test_a_queue_that_stays_full_aborts(producer):
    producer.produce.side_effect = BufferError
    with pytest.raises(KafkaNotReadyError, match="stays full"), transaction(producer, IMPATIENT) as opened:
        opened.produce("out", b"", b"")
    assert calls(producer)[-1] == "abort"


@pytest.mark.parametrize("step", ["produce", "send_offsets_to_transaction", "flush"])
def test_every_wait_ends_when_a_destination_is_lost(producer, step):
    release = threading.Event()
    stuck = {
        "produce": BufferError,
        "send_offsets_to_transaction": lambda *_: release.wait(60),
        "flush": lambda _: 1,
    }
    getattr(producer, step).side_effect = stuck[step]

    def write():
        with transaction(producer, KAFKA) as opened:
            opened.watch(Mock(**{"unavailable.side_effect": [set(), {"out"}]}), [])
            opened.produce("out", b"", b"")
            opened.send_offsets([], None)

    with pytest.raises(DestinationLostError, match="out"):
        write()
    release.set()
    assert calls(producer)[-1] == "abort"


def test_slow_acknowledgements_are_waited_for_while_the_destinations_are_available(producer):
    producer.flush.side_effect = [2, 1, 0]
    with transaction(producer, KAFKA) as opened:
        opened.watch(Mock(unavailable=lambda _: set()), [])
    assert calls(producer) == ["begin", "flush", "flush", "flush", "commit"]


@pytest.mark.parametrize(
    ("code", "spare_ids", "tried"),
    [
        (KafkaError.CONCURRENT_TRANSACTIONS, 2, ["id", "id.spare1", "id.spare2"]),
        (KafkaError.CONCURRENT_TRANSACTIONS, 0, ["id"]),
        (KafkaError._TIMED_OUT, 2, ["id"]),
    ],
)
def test_only_a_blocked_id_falls_back_on_a_spare(producer, monkeypatch, code, spare_ids, tried):
    producer.init_transactions.side_effect = error(code)
    new_producer = Mock(return_value=producer)
    monkeypatch.setattr(transactions, "new_transactional_producer", new_producer)
    with pytest.raises(KafkaException):
        fencing_producer("unused", "id", spare_ids=spare_ids)
    assert [call.args[1] for call in new_producer.call_args_list] == tried


def test_an_unanswered_initialization_continues_on_the_same_producer(producer, monkeypatch):
    unanswered = KafkaException(KafkaError(KafkaError._TIMED_OUT, retriable=True))
    producer.init_transactions.side_effect = [unanswered, unanswered, None]
    monkeypatch.setattr(transactions, "new_transactional_producer", Mock(side_effect=[producer]))
    assert fencing_producer(KAFKA, "id") is producer


@pytest.mark.parametrize(("later_round_trip", "waited"), [(0.0, 5), (2.0, 45)])
def test_the_wait_for_a_blocked_id_follows_the_round_trip(producer, monkeypatch, later_round_trip, waited):
    """Just after a failover, the latest answers have all waited for it."""
    kafka, clock = KafkaConnection(f"failed over {waited}"), Mock(return_value=0.0)
    round_trip(kafka).observe(9.0)

    def blocked(seconds):
        clock.return_value += seconds
        round_trip(kafka).observe(later_round_trip)
        raise KafkaException(KafkaError(KafkaError.CONCURRENT_TRANSACTIONS, retriable=True))

    producer.init_transactions.side_effect = blocked
    monkeypatch.setattr(transactions, "time", Mock(monotonic=clock))
    monkeypatch.setattr(transactions, "new_transactional_producer", Mock(return_value=producer))
    with pytest.raises(KafkaException, match="CONCURRENT_TRANSACTIONS"):
        fencing_producer(kafka, "id")
    assert clock() == waited
