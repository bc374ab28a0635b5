"""End offsets, and their comparison with stored positions."""

import pytest

from sinks.errors import LogUnavailableError, StoreAheadError
from sinks.log import check_ends, log_ends
from sluicemq.kafka_io import KafkaConnection
from tests.sinks.log import Log


@pytest.mark.integration
def test_end_offsets(log: Log) -> None:
    log.messages("c", 3)
    ends = log_ends(log.bootstrap, log.topics.persisted)
    assert sorted(ends.values()) == [0, 3]
    with pytest.raises(LogUnavailableError, match=r"is missing: create it with `sluicemq topics`"):
        log_ends(log.bootstrap, "no-such-topic")


@pytest.mark.integration
def test_unreachable_kafka_is_reported() -> None:
    with pytest.raises(LogUnavailableError, match=r"Kafka at 127\.0\.0\.1:1 is unavailable"):
        log_ends(KafkaConnection("127.0.0.1:1", timeout_ms=1_000), "t")


def test_a_store_ahead_of_the_log_is_rejected() -> None:
    check_ends({0: 5, 1: None, 2: 0}, {0: 5, 1: 9, 2: 3}, "t")
    with pytest.raises(StoreAheadError, match="offset 6 of t partition 0, which ends at 5"):
        check_ends({0: 6}, {0: 5}, "t")
    with pytest.raises(StoreAheadError):
        check_ends({7: 1}, {0: 5}, "t")
