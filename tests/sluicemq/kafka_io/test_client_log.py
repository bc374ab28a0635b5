"""librdkafka's log lines are simplified and deduplicated."""

import logging
import socket
from collections.abc import Callable
from contextlib import closing
from threading import get_ident

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

from sluicemq.kafka_io.client_log import LOGGED, QUIET, SUPPRESS_SECONDS, KafkaLog
from sluicemq.kafka_io.transactions import fencing_producer, transaction
from tests.sluicemq.clock import Clock
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

PRODUCE, END_TRANSACTION = 0, 26
THREAD = "[thrd:k1:9092/bootstrap]: "
REFUSED = "Connect to ipv4#10.0.0.7:9092 failed: Connection refused (after 3ms in state CONNECT)"


Lines = Callable[[], list[str]]


@pytest.fixture
def lines(caplog: pytest.LogCaptureFixture) -> Lines:
    """Returns the lines of this thread. In another, an earlier test's lookup may still wait for its brokers."""
    caplog.set_level(logging.INFO, "sluicemq.kafka_io.client_log")
    return lambda: [record.getMessage() for record in caplog.records if record.thread == get_ident()]


class Heard(KafkaLog):
    """Counts log calls."""

    count = 0

    def log(self, level: int, _form: str, facility: str, client: str, text: str) -> None:
        self.count += 1
        super().log(level, _form, facility, client, text)


def said(log: KafkaLog, text: str, facility: str = "FAIL", level: int = logging.ERROR) -> None:
    log.log(level, "%s [%s] %s", facility, "rdkafka#producer-1", text)


@pytest.mark.parametrize(
    ("text", "told"),
    [
        (f"{THREAD}k1:9092/bootstrap: {REFUSED}", "Kafka at k1:9092 cannot be used: Connection refused"),
        (
            f"{THREAD}k1:9092/3: {REFUSED}, 4 identical error(s) suppressed",
            "Kafka at k1:9092 cannot be used: Connection refused",
        ),
        (
            f"[thrd:GroupCoordinator]: GroupCoordinator: k2:9092: {REFUSED}",
            "Kafka at k2:9092 cannot be used: Connection refused",
        ),
        (
            "[thrd:sasl_ssl://k1:9093/bootstrap]: sasl_ssl://k1:9093/bootstrap: SSL handshake failed: expired "
            "(after 12ms in state SSL_HANDSHAKE)",
            "Kafka at k1:9093 cannot be used: SSL handshake failed: expired",
        ),
        (
            f"{THREAD}k1:9092/bootstrap: Failed to resolve 'k1:9092': Name or service not known "
            "(after 9ms in state CONNECT)",
            "Kafka at k1:9092 cannot be used: Failed to resolve 'k1:9092': Name or service not known",
        ),
    ],
)
def test_a_broker_that_cannot_be_reached_is_named_with_the_cause(text: str, told: str, lines: Lines) -> None:
    said(KafkaLog(), text)
    assert lines() == [f"{told}; retrying"]


def test_a_repeated_line_is_suppressed_for_an_interval(lines: Lines) -> None:
    clock = Clock()
    log = KafkaLog(clock)
    first = "Kafka at k1:9092 cannot be used: Connection refused; retrying"
    other = first.replace("k1", "k2")
    for _ in range(3):
        said(log, f"{THREAD}k1:9092/bootstrap: {REFUSED}")
        said(log, f"{THREAD}k1:9092/1: {REFUSED}, 4 identical error(s) suppressed")
    assert lines() == [first]
    said(log, f"{THREAD}k2:9092/bootstrap: {REFUSED}")
    assert lines() == [first, other]
    clock.now += SUPPRESS_SECONDS - 1
    said(log, f"{THREAD}k1:9092/bootstrap: {REFUSED}")
    assert lines() == [first, other]
    clock.now += 1
    said(log, f"{THREAD}k1:9092/bootstrap: {REFUSED}")
    assert lines() == [first, other, first]


def test_other_lines_are_logged_unchanged(lines: Lines, caplog: pytest.LogCaptureFixture) -> None:
    log = KafkaLog()
    said(log, f"{THREAD}1/1 brokers are down", "ERROR")
    assert lines() == []
    said(log, "[thrd:main]: Application maximum poll interval exceeded", "MAXPOLL", logging.WARNING)
    said(log, "odd", "FAIL")
    assert lines() == [
        "Kafka client rdkafka#producer-1: Application maximum poll interval exceeded",
        "Kafka client rdkafka#producer-1: odd",
    ]
    assert [record.levelno for record in caplog.records] == [logging.WARNING, logging.ERROR]


def test_unreachable_kafka_logs_one_line_and_prints_nothing(
    lines: Lines, capfd: pytest.CaptureFixture[str]
) -> None:
    with socket.socket() as taken:  # bound but not listening, so connections are refused
        taken.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        away = {"bootstrap.servers": address, "group.id": "g"}
        heard = Heard()
        told = [Consumer(away | LOGGED | {"logger": heard}) for _ in range(2)]
        quiet = Producer(QUIET | {"bootstrap.servers": address})
        while heard.count < 4:  # pytest's timeout ends it
            for line in told:
                line.poll(0.05)
            quiet.poll(0.05)
        for line in told:
            line.close()
    assert lines() == [f"Kafka at {address} cannot be used: Connection refused; retrying"]
    assert "|rdkafka#" not in capfd.readouterr().err


def test_timeouts_are_one_line_per_broker(lines):
    log = KafkaLog()
    for request in ("Fetch", "Produce"):
        said(log, f"{THREAD}sasl_ssl://k1:9092/3: Timed out {request}Request in flight", "REQTMOUT")
    assert lines() == ["Requests to Kafka at k1:9092 timed out; retrying"]


@pytest.mark.integration
@pytest.mark.parametrize(
    ("api_key", "code", "level"),
    [
        (PRODUCE, KafkaError.INVALID_PRODUCER_EPOCH, logging.DEBUG),
        (END_TRANSACTION, KafkaError.PRODUCER_FENCED, logging.DEBUG),
        (END_TRANSACTION, KafkaError.INVALID_TXN_STATE, logging.DEBUG),
        (END_TRANSACTION, KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, logging.CRITICAL),
    ],
)
def test_fatal_errors_are_logged_and_fencing_is_routine(api_key, code, level, caplog, capfd):
    caplog.set_level(logging.DEBUG, "sluicemq.kafka_io.client_log")
    with closing(MockCluster()) as cluster:
        cluster.create("t")
        producer = fencing_producer(cluster.bootstrap, "id")
        cluster.fail_next(api_key, code)
        with pytest.raises(KafkaException), transaction(producer, cluster.bootstrap) as opened:
            opened.produce("t", b"value", b"key")
    assert "|rdkafka#" not in capfd.readouterr().err
    assert {record.levelno for record in caplog.records if "Fatal" in record.getMessage()} == {level}
