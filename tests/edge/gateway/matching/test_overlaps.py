"""Overlapping filters: how a client gets what matches several of its filters, and by which record."""

import pytest

from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.matching.overlaps import Overlaps, together
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES, Route

Q0, Q1, Q2 = Subscription(0), Subscription(1), Subscription(2)


def found(*matching: Subscription, is_own: bool = False) -> tuple[int, bool, tuple[int, ...]] | None:
    """QoS, whether RETAIN is as published, identifiers."""
    merged = together(matching, 1, 7, is_own=is_own)
    if merged is None:
        return None
    assert not merged.subscription.no_local
    return merged.subscription.qos, merged.subscription.retain_as_published, merged.identifiers


@pytest.mark.parametrize(
    ("matching", "qos"), [((Q0, Q1), 1), ((Q1, Q0), 1), ((Q2, Q0), 2), ((Q1, Q2, Q0), 2), ((Q0,), 0)]
)
def test_the_highest_qos_applies(matching: tuple[Subscription, ...], qos: int) -> None:
    assert found(*matching) == (qos, False, ())


def test_all_subscription_identifiers_are_included() -> None:
    first, other = Subscription(0, subscription_id=1), Subscription(0, subscription_id=268_435_455)
    assert found(first, Q1, other) == (1, False, (1, 268_435_455))
    assert found(first, first) == (0, False, (1, 1))  # as section 3.3.4 has it


def test_retain_as_published_applies_if_any_filter_sets_it() -> None:
    assert found(Q1, Subscription(0, retain_as_published=True)) == (1, True, ())


def test_no_local_filters_are_ignored_for_own_messages() -> None:
    not_own = Subscription(2, no_local=True, retain_as_published=True, subscription_id=5)
    assert found(not_own, is_own=True) is None
    assert found(not_own, Q1, is_own=True) == (1, False, ())
    assert found(not_own, Q1) == (2, True, (5,))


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


def test_the_first_record_serves_all_of_a_clients_filters(local: LocalSubscriptions[str]) -> None:
    overlaps = Overlaps(local, str)
    several = overlaps.take(Route(0, 5, "a/b", "a/+"))
    assert {client: sorted(match.qos for match in found) for client, found in several.items()} == {
        "c": [3, 3, 3],
        "d": [1, 3],
    }
    several["c"] = ()  # served
    assert overlaps.take(Route(0, 5, "a/b", "#")) is several
    assert overlaps.take(Route(1, 5, "a/b", "a/+"))["c"], "another partition is apart"
    assert overlaps.take(Route(0, 6, "a/b", "#"))["c"], "the next message is another"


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
