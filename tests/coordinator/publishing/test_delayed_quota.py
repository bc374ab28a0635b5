"""Counting delayed messages."""

from confluent_kafka import Message

from coordinator.publishing.delayed_quota import DelayedQuota


def test_a_reservation_expires_unless_its_record_is_read():
    now = 0
    quota = DelayedQuota(2, lambda: now)
    quota.reserve(b"committed")
    quota.reserve(b"aborted")
    quota.take([Message(key=b"committed", value=b"")])
    assert (quota.waiting, quota.has_room()) == (2, False)
    now = 60
    assert (quota.waiting, quota.has_room()) == (1, True)
    quota.take([Message(key=b"committed")])
    assert quota.waiting == 0


def test_bytes_include_the_topic_and_the_properties():
    quota, key = DelayedQuota(0, max_bytes=10_000), bytes(3_000)
    quota.reserve(key, 9_000)
    assert not quota.has_room(1, 1_001)
    quota.take([Message(key=key, value=bytes(3_000), headers=[("correlation-data", bytes(3_000))])])
    assert (quota.has_room(1, 500), quota.has_room(1, 1_000)) == (True, False)
    quota.take([Message(key=key)])
    assert quota.has_room(1, 10_000)
