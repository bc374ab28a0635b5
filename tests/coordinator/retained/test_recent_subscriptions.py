"""Which subscriptions a retained publish may have missed."""

from functools import partial

import pytest

from coordinator.retained import recent_subscriptions
from coordinator.retained.recent_subscriptions import RecentSubscriptions
from sluicemq.contracts.link.retained import RetainedFilter


def watching(positions):
    recent, missed = RecentSubscriptions(), []
    for filter, position in positions.items():
        recent.watch([RetainedFilter(0, filter, 1, created_at=position)], partial(missed.append, filter))
    return recent, missed


@pytest.mark.parametrize(
    ("topic", "read", "expected"),
    [
        ("a/b", (12, 4), []),
        ("a/b", (11, 4), ["a/#"]),
        ("a/b", (10, 3), ["a/+", "a/#", "#"]),
        ("a/b", (12,), ["#"]),
        ("x", (10, 3), ["#"]),
    ],
)
def test_new_subscriptions_that_were_unread_are_reported_once(topic, read, expected):
    recent, missed = watching({"a/#": (0, 11), "a/+": (0, 10), "#": (1, 3), "a/b": None})
    for _ in range(2):
        recent.check(topic, read)
        assert missed == expected


def test_the_oldest_are_forgotten(monkeypatch):
    monkeypatch.setattr(recent_subscriptions, "_REMEMBERED", 2)
    recent, missed = watching({"#": (1, 0), "a/#": (0, 99), "a/+": (0, 1), "a/b": (0, 2)})
    recent.check("a/b", ())
    assert missed == ["a/+", "a/b"]
