"""I17: the election on a slow Kafka."""

import time
from unittest.mock import Mock

import pytest

from bench.relay import KafkaRelay
from routing.supervision import heartbeats
from routing.supervision.election import Election
from routing.supervision.heartbeats import Heartbeats
from sluicemq.kafka_io.clients import new_consumer
from tests.sluicemq.stores.servers import eventually


@pytest.mark.integration
@pytest.mark.timeout(120)
def test_heartbeats_keep_arriving_on_the_same_clients(broker, topics, monkeypatch):
    consumers = Mock(wraps=new_consumer)
    monkeypatch.setattr(heartbeats, "new_consumer", consumers)
    active, standby = Election(), Election()
    active.is_caught_up = True
    with (
        KafkaRelay(broker.bootstrap) as relay,
        Heartbeats(relay.bootstrap, topics.router, active, lambda: True).running(),
    ):
        eventually(lambda: active.is_won)
        with Heartbeats(relay.bootstrap, topics.router, standby, lambda: True).running():
            eventually(lambda: standby.is_lost)
            relay.round_trip, until = 2.1, time.monotonic() + 8.0

            def has_ticked_since():
                assert (active.is_won, standby.is_won, consumers.call_count) == (True, False, 2)
                return min(active.ticked_at, standby.ticked_at or 0.0) > until

            eventually(has_ticked_since)
            relay.round_trip = 0.0
