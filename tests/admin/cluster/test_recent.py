"""The overview's recent samples."""

from admin.cluster.recent import WINDOW_MS
from tests.admin.cluster.fakes import COORDINATOR, GATEWAY, FakeParts


def test_samples_cover_the_last_15_minutes():
    parts = FakeParts()
    for _ in range(20):
        parts.states.clock.now += 60
        parts.states.say(GATEWAY, COORDINATOR)
        parts.cluster.recent.take()
    first, *_, last = parts.cluster.recent.all()
    assert last.at_ms - first.at_ms == WINDOW_MS
    assert (last.messages, last.connected, last.in_per_s_by_node) == (GATEWAY.messages, 2, {"gw1": 10.0})


def test_there_is_no_sample_before_kafka_has_answered():
    parts = FakeParts()
    parts.states.is_read = False
    parts.cluster.recent.take()
    assert parts.cluster.recent.all() == []
