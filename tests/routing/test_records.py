"""How records are written."""

import socket

from routing.records import running_brokers, sink_options
from sluicemq.kafka_io.offsets import Offsets
from tests.sluicemq.kafka_io.mock_cluster import MockCluster


def test_the_producer_never_expires_records() -> None:
    """After an expired record the producer sends the next, and consumers would drop the rewrite as a duplicate (I4)."""
    assert sink_options("kafka:9092")["kafka.delivery.timeout.ms"] == "2147483647"


def test_no_record_overtakes_another() -> None:
    """Retried batches keep their order only if no later one is in flight (I4)."""
    assert sink_options("kafka:9092")["kafka.max.in.flight.requests.per.connection"] == "1"


def test_a_query_bootstraps_from_the_running_brokers_unless_there_is_one_address():
    running = sorted(MockCluster(brokers=2).bootstrap.split(","))
    with socket.create_server(("127.0.0.1", 0)) as silent:
        listed = f"127.0.0.1:{silent.getsockname()[1]},{running[0]}"
        assert running_brokers(listed) == {}  # nothing is known yet
        for servers in (listed, running[0]):
            Offsets(servers).topics()
        assert running_brokers(listed) == {"kafka.bootstrap.servers": ",".join(running)}
        assert running_brokers(running[0]) == {}
