"""After `reconnect`, nothing waits on a client that may still be connected to a lost machine."""

import threading

from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_io.shared_clients import SharedClients


def test_earlier_consumers_are_not_lent_again(mock_kafka):
    clients = SharedClients(KafkaConnection(mock_kafka))
    with clients.range_consumer() as borrowed:
        with clients.range_consumer() as idle:
            pass
        clients.reconnect()
    with clients.range_consumer() as first, clients.range_consumer() as second:
        assert not {first, second} & {borrowed, idle}
    with clients.range_consumer() as reused:
        assert reused in (first, second)


def test_an_earlier_lookup_is_not_shared(mock_kafka, monkeypatch):
    clients, is_answered = SharedClients(KafkaConnection(mock_kafka)), threading.Event()
    monkeypatch.setattr(clients, "topics", lambda *_: is_answered.wait(30) and {})
    earlier = clients.look_up("a")
    clients.reconnect()
    later, shared = clients.look_up("a"), clients.look_up("a")
    is_answered.set()
    assert shared is later is not earlier
    assert earlier.result(30) == later.result(30) == {}
