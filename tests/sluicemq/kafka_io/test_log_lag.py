"""A reader's lag behind a Kafka topic, including cases where offsets mislead."""

import time
from collections.abc import Callable

import pytest
from confluent_kafka import KafkaException, Producer

from admin.kafka_topics import topic_administration
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_io.log_lag import LogLag

pytestmark = pytest.mark.integration

FUTURE_MS = 4_000_000_000_000
"""Everything is older than this."""


@pytest.fixture
def log(kafka: object, unique: Callable[[str], str], monkeypatch: pytest.MonkeyPatch) -> LogLag:
    """An empty topic of two partitions, on a Kafka that may take its time."""
    monkeypatch.setattr("sluicemq.kafka_io.log_lag._TIMEOUT_SECONDS", 60.0)
    bootstrap = str(kafka.bootstrap)  # type: ignore[attr-defined] # LiveKafka, which no module can import
    name = unique("lag")
    with topic_administration(bootstrap) as administration:
        administration.create([KafkaTopic(name, 2)], 1)
    return LogLag(bootstrap, name)


def write(kafka: object, topic: str, *records: tuple[int, int], transaction: str | None = None) -> None:
    """Write records: (partition, time in ms)."""
    config: dict[str, str | int | float | bool] = {"bootstrap.servers": kafka.bootstrap}  # type: ignore[attr-defined]
    if transaction is not None:
        config["transactional.id"] = transaction
    producer = Producer(config)
    if transaction is not None:
        producer.init_transactions()
        producer.begin_transaction()
    for partition, at_ms in records:
        producer.produce(topic, b"x", partition=partition, timestamp=at_ms)
    producer.flush()
    if transaction is not None:
        producer.commit_transaction()


def test_an_empty_topic_has_no_lag(log: LogLag) -> None:
    assert log.partitions() == 2
    assert log.ends(2) == {0: 0, 1: 0}
    assert log.oldest_missing({0: None, 1: 0}, FUTURE_MS) is None


def test_lag_is_measured_from_the_oldest_unread_record(kafka: object, log: LogLag) -> None:
    now = round(time.time() * 1_000)
    write(kafka, log.topic, (0, now - 9_000), (0, now - 8_000), (1, now - 7_000))
    assert log.ends(2) == {0: 2, 1: 1}
    assert log.oldest_missing({0: None, 1: None}, FUTURE_MS) == now - 9_000
    assert log.oldest_missing({0: 1, 1: None}, FUTURE_MS) == now - 8_000
    assert log.oldest_missing({0: 2, 1: 0}, FUTURE_MS) == now - 7_000
    assert log.oldest_missing({0: 2, 1: 1}, FUTURE_MS) is None
    assert log.oldest_missing({0: None, 1: None}, now - 8_500) == now - 9_000
    assert log.oldest_missing({0: 1, 1: 0}, now - 8_500) is None, "what is newer does not count"


def test_transaction_markers_do_not_count_as_lag(
    kafka: object, log: LogLag, unique: Callable[[str], str]
) -> None:
    now = round(time.time() * 1_000)
    write(kafka, log.topic, (0, now - 5_000), transaction=unique("tx"))
    while log.ends(2)[0] < 2:  # the record and the transaction marker, which Kafka writes after responding
        pass
    assert log.oldest_missing({0: 0, 1: 0}, FUTURE_MS) == now - 5_000
    assert log.oldest_missing({0: 1, 1: 0}, FUTURE_MS) is None


def test_unreachable_kafka_raises() -> None:
    with pytest.raises(KafkaException):
        LogLag("127.0.0.1:1", "t").partitions()
