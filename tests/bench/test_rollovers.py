"""The benches see the router's generations start."""

import time

from bench.rollovers import RolloverWatch
from contracts.kafka_topics import KafkaTopics
from routing.router_log import RouterLog


def test_each_claim_is_a_rollover(mock_kafka):
    watch, began_at = RolloverWatch(mock_kafka), time.time()
    RouterLog(mock_kafka, KafkaTopics()).claim()
    with watch.watching():
        while not watch.monotonic(0):
            time.sleep(0.01)
    [seconds] = watch.monotonic(began_at)
    assert -0.001 <= seconds <= time.time() - began_at
