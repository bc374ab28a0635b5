"""When a group member counts as stalled (I16)."""

from unittest.mock import Mock

from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.groups.stalls import STALLED_SECONDS, Stalls


def test_a_batch_that_keeps_failing_is_a_stall_although_every_reload_succeeds():
    clock = Mock(return_value=0.0)
    stalls = Stalls("Dispatcher", clock=clock)
    while clock() < STALLED_SECONDS:
        assert stalls.failure() is None
        stalls.failed([0], "a batch failed", KafkaNotReadyError("no leader"))
        stalls.loaded(0)
        clock.return_value += 1
        stalls.processed()
    assert stalls.failure().reason == "Dispatcher: a batch failed: no leader"
    clock.return_value += 5
    stalls.processed()
    assert stalls.failure() is None


def test_healthy_partitions_do_not_hide_one_that_never_loads():
    clock = Mock(return_value=0.0)
    stalls = Stalls("Owner", clock=clock)
    for partition in (0, 1):
        stalls.begin(partition, f"{partition} is loading")
    stalls.loaded(0)
    clock.return_value = STALLED_SECONDS
    stalls.processed()
    assert stalls.failure().reason == "Owner: 1 is loading"
