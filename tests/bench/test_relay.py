"""The relay, between librdkafka's clients and its mock broker."""

import time

import pytest
from confluent_kafka import Producer

from bench.relay import KafkaRelay

ROUND_TRIP = 0.02


@pytest.fixture
def relay(mock_kafka):
    with KafkaRelay(mock_kafka, ROUND_TRIP) as relay:
        yield relay


@pytest.fixture
def send(relay, unique):
    """Produce a record through the relay; return how many are unacknowledged after so many seconds."""
    producer = Producer({"bootstrap.servers": relay.bootstrap, "linger.ms": 0, "log_level": 0})
    topic = unique("relayed")

    def send(value, seconds=60):
        producer.produce(topic, value, partition=0)
        return producer.flush(seconds)

    assert send(b"first") == 0
    return send


def test_a_client_stays_behind_the_relay_after_bootstrapping(relay, send):
    up, down, began = relay.bytes_up, relay.bytes_down, time.monotonic()
    assert send(bytes(500_000)) == 0
    assert time.monotonic() - began >= ROUND_TRIP
    assert 500_000 < relay.bytes_up - up < 501_000
    assert 0 < relay.bytes_down - down < 1_000


def test_a_stall_holds_traffic_back_until_it_ends(relay, send):
    with relay.stalled():
        assert send(b"held", 10 * ROUND_TRIP) == 1
    assert send(b"next") == 0


def test_a_client_resends_what_a_cut_discarded(relay, send):
    up = relay.bytes_up
    with relay.stalled():
        send(bytes(10_000), 0)
        while relay.bytes_up < up + 10_000:
            time.sleep(0.005)
        relay.cut()
    assert send(b"next") == 0
    assert relay.bytes_up > up + 20_000
