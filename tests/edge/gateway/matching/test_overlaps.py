"""Overlapping filters: how a client gets what matches several of its filters, and by which record."""

import pytest

from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.matching.overlaps import Overlaps, together
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES, Route

Q1 = Subscription(1)


def found(*matching: Subscription) -> tuple[int, bool, tuple[int, ...]] | None:
    """QoS, whether RETAIN is as published, identifiers."""
    merged = together(matching, 1, 7, is_own=False)
    if merged is None:
        return None
    assert not merged.subscription.no_local
    return merged.subscription.qos, merged.subscription.retain_as_published, merged.identifiers


def test_later_subscriptions_are_ignored() -> None:
    later = Subscription(2, subscription_id=5, floors=(9, 7))
    assert found(later) is None
    assert found(later, Q1) == (1, False, ())
    assert found(Subscription(2, floors=(9, 6))) == (2, False, ())
    assert found() is None


@pytest.fixture
def local() -> LocalSubscriptions[str]:
    """Two clients with several filters, two with one."""
    local: LocalSubscriptions[str] = LocalSubscriptions()
    for client, filters in {
        "c": ("a/#", "a/+", "a/b"),
        "d": ("#", "a/+"),
        "e": ("a/+",),
        "f": ("#",),
    }.items():
        for filter in filters:
            local.add(client, filter, Subscription(len(filter)))
    local.add("c", "b", Q1)
    return local


def test_a_late_record_skips_clients_with_overlapping_filters(local: LocalSubscriptions[str]) -> None:
    overlaps = Overlaps(local, str)
    overlaps.take(Route(0, 6, "a/b", "a/b"))
    assert overlaps.take(Route(0, 5, "a/c", "a/+")) == {"c": (), "d": ()}
    assert overlaps.take(Route(0, 6, "a/b", "#"))["d"]


def test_a_topic_with_one_matching_filter_needs_no_state(local: LocalSubscriptions[str]) -> None:
    overlaps = Overlaps(local, str)
    local.remove("d", "#")
    local.remove("f", "#")
    assert overlaps.take(Route(0, 5, "b", "b")) == {}
    assert overlaps._newest == {}


def test_the_output_of_a_rule_is_as_old_as_its_input():
    subscription = Subscription(1, floors=(0, 7))
    assert subscription.is_newer_than(RULES + RULE_STRIDE + 1, 7)
    assert not subscription.is_newer_than(RULES + RULE_STRIDE + 1, 8)
