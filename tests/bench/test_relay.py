"""The relay, between librdkafka's clients and its mock broker."""

import socket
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


def test_a_stall_can_start_at_a_chosen_request(relay, send):
    relay.stall_at(b"this", b"one")
    assert send(b"not this") == 0
    assert send(b"this one", 10 * ROUND_TRIP) == 1
    relay.resume()
    assert send(b"this one again") == 0


def test_a_client_resends_what_a_cut_discarded(relay, send):
    up = relay.bytes_up
    with relay.stalled():
        send(bytes(10_000), 0)
        while relay.bytes_up < up + 10_000:
            time.sleep(0.005)
        relay.cut()
    assert send(b"next") == 0
    assert relay.bytes_up > up + 20_000


@pytest.mark.integration
def test_a_refusing_relay_resets_new_connections_too(relay, send):
    with relay.refusing():
        with pytest.raises(ConnectionResetError), connect(relay) as client:
            client.recv(1)
        assert send(b"held", 10 * ROUND_TRIP) == 1
    assert send(b"next") == 0


def test_held_requests_arrive_even_if_their_sender_has_closed():
    with (
        socket.create_server(("127.0.0.1", 0)) as broker,
        KafkaRelay(f"127.0.0.1:{broker.getsockname()[1]}") as relay,
    ):
        with relay.stalled(), connect(relay) as client:
            for number in range(300):  # beyond the 256 chunks at which the relay stops reading
                client.sendall(b"x")
                while relay.bytes_up <= number < 256:
                    time.sleep(0.0001)
        with broker.accept()[0] as connection:
            assert connection.recv(301, socket.MSG_WAITALL) == b"x" * 300


@pytest.mark.parametrize("chunk", [1, 7, 100])
def test_requests_are_counted_however_the_bytes_are_split(chunk):
    requests = b"".join(
        (2 + size).to_bytes(4) + key.to_bytes(2) + bytes(size) for key, size in [(3, 9), (26, 0), (3, 20)]
    )
    with (
        socket.create_server(("127.0.0.1", 0)) as broker,
        KafkaRelay(f"127.0.0.1:{broker.getsockname()[1]}") as relay,
        connect(relay) as client,
        broker.accept()[0] as connection,
    ):
        for at in range(0, len(requests), chunk):
            client.sendall(part := requests[at : at + chunk])
            assert connection.recv(len(part), socket.MSG_WAITALL) == part
    assert relay.requests == {3: 2, 26: 1}


def connect(relay):
    return socket.create_connection(tuple(relay.bootstrap.split(":")), timeout=60)
