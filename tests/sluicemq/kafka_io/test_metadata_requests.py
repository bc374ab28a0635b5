"""Group members and readers refresh their metadata for months, so that must keep no memory."""

import sys
import tracemalloc
from unittest.mock import Mock

from confluent_kafka import KafkaError, KafkaException, Producer

from sluicemq.kafka_io import metadata_requests
from sluicemq.kafka_io.metadata_requests import request_leaders


def test_unanswered_requests_keep_no_objects():
    client = Producer({"log_level": 0})
    tracemalloc.start()
    try:
        assert not any(request_leaders(client, "t", 0) for _ in range(2_000))
        kept = tracemalloc.take_snapshot().filter_traces(
            [tracemalloc.Filter(True, metadata_requests.__file__)]
        )
    finally:
        tracemalloc.stop()
    assert len(kept.traces) < 200


def test_an_error_that_has_another_owner_is_not_released():
    error = KafkaError(KafkaError._TIMED_OUT)
    client = Mock(list_topics=Mock(side_effect=KafkaException(error)))
    before = sys.getrefcount(error)
    assert request_leaders(client, "t")
    after = sys.getrefcount(error)
    assert after == before
