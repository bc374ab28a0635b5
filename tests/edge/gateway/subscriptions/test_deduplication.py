"""Duplicates are dropped per source partition and filter; a new subscription gets nothing older."""

import tracemalloc

import pytest

from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES


@pytest.fixture
def offsets() -> DeduplicationOffsets:
    offsets = DeduplicationOffsets()
    for filter in ("a", "b"):
        offsets.hold(filter)
    return offsets


def test_a_new_subscription_gets_nothing_older_than_what_was_seen(offsets: DeduplicationOffsets) -> None:
    offsets.see(0, 7)
    offsets.see(0, 3)  # a replay brings it again
    offsets.hold("new")
    assert [offsets.take(0, offset, "new") for offset in (6, 7, 8)] == [False, False, True]
    assert offsets.take(1, 0, "new")
    assert offsets.take(0, 6, "a"), "who held its filter before gets what it missed"


def test_a_resubscribed_filter_gets_no_duplicates(offsets: DeduplicationOffsets) -> None:
    offsets.see(0, 5)
    offsets.take(0, 5, "a")
    offsets.forget("a")
    offsets.hold("a")
    assert not offsets.take(0, 5, "a")


def test_a_rules_output_in_an_old_queue_moves_no_floor() -> None:
    offsets = DeduplicationOffsets()
    offsets.see(2, 9)
    offsets.see(RULES + RULE_STRIDE + 2, 11)
    assert offsets.floors() == (-1, -1, 9)


def test_idle_filters_cost_no_memory_for_each_partition():
    offsets, filters = DeduplicationOffsets(), [f"device/{number}" for number in range(1_000)]
    for partition in range(64):
        offsets.see(partition, 1_000)
    tracemalloc.start()
    for filter in filters:
        offsets.hold(filter)
    used, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert used < 100 * len(filters)
    assert [offsets.take(63, offset, filters[0]) for offset in (1_000, 1_001, 1_001)] == [False, True, False]
