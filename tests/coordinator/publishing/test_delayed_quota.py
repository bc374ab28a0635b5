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
