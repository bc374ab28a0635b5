"""The benches see the router's generations start."""

import time

import pytest
from confluent_kafka import Producer

from bench.rollovers import RolloverWatch
from routing.supervision.router_log import RouterLog
from sluicemq.contracts.kafka_topics import KafkaTopics


@pytest.mark.integration
def test_each_claim_is_a_rollover(mock_kafka):
    topics = KafkaTopics("rolloverwatch")
    Producer({"bootstrap.servers": mock_kafka}).list_topics(topics.router, timeout=60)  # creates it
    watch, began_at = RolloverWatch(mock_kafka, topics), time.time()
    RouterLog(mock_kafka, topics).claim()
    with watch.watching():
        while not watch.monotonic(0):
            time.sleep(0.01)
    [seconds] = watch.monotonic(began_at)
    assert -0.001 <= seconds <= time.time() - began_at
