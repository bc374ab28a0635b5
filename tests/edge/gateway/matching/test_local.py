"""Local subscriptions: who holds which filter, and which of them match a topic."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.matching import local as local_subscriptions
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from sluicemq.formats.topics import matches

Q0, Q1 = Subscription(0), Subscription(1)


def test_reports_the_first_and_the_last_subscriber() -> None:
    local: LocalSubscriptions[str] = LocalSubscriptions()
    assert local.add("c1", "a", Q0)
    assert not local.add("c2", "a", Q1)
    assert dict(local.holders("a")) == {"c1": Q0, "c2": Q1}
    assert not local.remove("c1", "a")
    assert local.remove("c2", "a")
    assert not local.holders("a")


@pytest.mark.mqtt(v3="3.8.4-3", v5="3.8.4-3")
def test_a_second_subscription_replaces_the_first() -> None:
    local: LocalSubscriptions[str] = LocalSubscriptions()
    local.add("c1", "a", Q0)
    local.add("c1", "a", Q1)
    assert dict(local.holders("a")) == {"c1": Q1}
    assert len(local) == 1


def test_dropping_a_subscriber_leaves_the_others() -> None:
    local: LocalSubscriptions[str] = LocalSubscriptions()
    for client, filter in (("c1", "a"), ("c1", "b"), ("c2", "a")):
        local.add(client, filter, Q0)
    assert sorted(local.filters("c1")) == ["a", "b"]
    assert [local.remove("c1", filter) for filter in "ab"] == [False, True]
    assert not local.holds("c1", "a")
    assert local.holds("c2", "a")
    assert "c1" not in local._filters


LEVELS = st.sampled_from(["a", "b", "$x", ""])
TOPICS = st.lists(LEVELS, min_size=1, max_size=3).map("/".join).filter(bool)
FILTERS = st.builds(
    lambda levels, tail: "/".join([*levels, *tail]),
    st.lists(st.sampled_from(["a", "b", "$x", "", "+"]), min_size=1, max_size=3),
    st.sampled_from([[], ["#"]]),
).filter(bool) | st.just("#")


@given(st.lists(st.tuples(st.booleans(), FILTERS), max_size=30), st.lists(TOPICS, max_size=5))
def test_finds_every_filter_that_matches(changes: list[tuple[bool, str]], topics: list[str]) -> None:
    local: LocalSubscriptions[str] = LocalSubscriptions()
    held: set[str] = set()
    for is_added, filter in changes:
        if is_added:
            local.add("c", filter, Q0)
            held.add(filter)
        elif filter in held:
            local.remove("c", filter)
            held.remove(filter)
        for topic in topics:  # cached results too
            found = local.matching(topic)
            assert len(found) == len(set(found))
            assert set(found) == {subscription for subscription in held if matches(subscription, topic)}


def test_shared_filters_are_kept_separate() -> None:
    local: LocalSubscriptions[str] = LocalSubscriptions()
    for filter, subscription in (("$share/g/a/+", Q0), ("a/+", Q1), ("a/#", Q0)):
        local.add("c", filter, subscription)
    local.add("d", "a/b", Q1)
    assert set(local.matching("a/b")) == {"a/+", "a/#", "a/b"}
    assert local.matching("$share/g/a/+") == ()
    assert local.counting("c", "a/b", "a/+") == {"a/+": Q1, "a/#": Q0}
    assert local.counting("c", "a/b", "$share/g/a/+") == {"$share/g/a/+": Q0}
    assert local.counting("d", "a/b", "a/+") == {"a/b": Q1}
    assert local.counting("c", None, "a/#") == {"a/#": Q0}
    assert not local.counting("d", "b", "b")


def test_the_topic_cache_is_bounded() -> None:  # I10
    local: LocalSubscriptions[str] = LocalSubscriptions()
    local.add("c", "#", Q0)
    for number in range(2 * local_subscriptions._CACHED_TOPICS):
        assert local.matching(f"{number}") == ("#",)
    assert local.matching("x" * 60_000) == ("#",)
    assert len(local._matching) <= local_subscriptions._CACHED_TOPICS
    assert max(map(len, local._matching)) < 10
