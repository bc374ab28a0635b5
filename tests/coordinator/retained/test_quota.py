"""The quota of retained messages, with any number of them in flight."""

from collections import deque
from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.retained.quota import RetainedQuota
from sluicemq.contracts import publish_record
from sluicemq.contracts.hooked_record import Notice
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord, encode_headers
from sluicemq.contracts.retained_record import HookStamp, RetainedRecord
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.telemetry.counters import Counters


class Log:
    """Admitted messages wait in `flying` until they are read."""

    def __init__(self, messages=0, size=0):
        self.view, self.counters, self.now = RetainedView(), Counters(), 0
        self.quota = RetainedQuota(self.view, messages, size, self.counters, lambda: self.now)
        self.flying, self._offsets = deque(), count()

    def offer(self, topic, size=1, qos=1, connection="k", client="c", **properties):
        record = PublishRecord(
            topic, bytes(size), client, qos=qos, retain=True, properties=MessageProperties(**properties)
        )
        message = InboundMessage(topic, record.payload, qos, True, encode_headers(record), client, connection)
        if not self.quota.admit(message):
            return None
        if message.retain:
            self.flying.append(record)
        return message

    def read(self, most=1 << 30):
        for _ in range(min(most, len(self.flying))):
            self.quota.take(RetainedRecord(self.flying.popleft(), 0, next(self._offsets)), 0, (0, 0))

    @property
    def used(self):
        return [usage.used for usage in self.quota.usage()]


OFFERS = st.tuples(st.sampled_from("abcdef"), st.sampled_from([0, 1_100, 2_500, 6_000]), st.integers(0, 1))


@given(st.lists(st.tuples(OFFERS, st.sampled_from([0, 0, 1, 3])), min_size=15))
def test_no_order_of_writes_and_reads_exceeds_the_quota_or_leaks_room(steps):
    log, stored = Log(3, 10_000), {}
    for (topic, size, qos), reads in steps:
        message = log.offer(topic, size, qos)
        if message and message.retain:
            stored[topic] = size
        else:
            assert size > stored.get(topic, 0)
        for _ in range(reads):
            log.read(1)
            assert len(log.view) <= 3
            assert log.view.charged_bytes <= 11_000
    log.read()
    sizes = [size + 2 for size in stored.values() if size]
    assert log.used == [len(sizes), sum(sizes)]


@pytest.mark.parametrize("origin", [{"qos": 0}, {"connection": ""}])
def test_a_message_that_cannot_be_rejected_is_published_without_retain(origin, caplog):
    log = Log(1)
    log.offer("a")
    for _ in range(3):
        message = log.offer("b", **origin)
        assert not message.retain
        assert not publish_record.decode(b"b", b"", message.headers).retain
    assert log.counters.retained_not_stored == 3
    assert caplog.text.count("SLUICEMQ_RETAINED_MAX") == 1


def test_values_may_vary_in_a_full_quota():
    log = Log(size=20_000)
    assert log.offer("a", 1)
    assert log.offer("b", 19_995)
    assert not log.offer("c")
    assert log.offer("b", 21_995)
    assert not log.offer("b", 21_996)
    assert log.offer("a", 1_000)


def test_properties_and_bridge_states_count_but_not_the_brokers_statistics():
    log = Log(size=1_000)
    assert not log.offer("a", user_properties=(("", ""),) * 10)
    assert not log.offer("a", correlation_data=bytes(1_000))
    assert not log.offer("$SYS/broker/connection/c/state", 1_000)
    assert log.offer("$SYS/brokers/gw1/uptime", 1_000, client="").retain
    log.read()
    assert log.used == [0, 0]


def test_room_returns_when_a_write_fails_or_a_message_expires():
    log = Log(1)
    log.offer("aborted")
    log.flying.clear()
    assert not log.offer("a")
    log.now = 60
    assert log.offer("a", message_expiry=1)
    log.read()
    log.quota.expire(2_000)
    assert log.used == [0, 0]


def test_remembered_deletions_are_bounded_in_bytes():
    log = Log()
    for number in range(400):
        log.offer(str(number), 0, correlation_data=bytes(65_000))
        log.read()
    assert log.view.winner("0") is None
    assert log.view.winner("399").is_deletion


def test_messages_that_wait_for_the_router_keep_their_room_for_their_results():
    log = Log(size=10_000)
    for offset, size in enumerate((2_000, 6_000)):
        message = log.offer("a", size)
        log.quota.awaited.take(Notice("a", 0, offset, message=RetainedRecord(log.flying.pop(), 0, offset)))
    log.now += 3_600
    assert not log.offer("b", 6_000)
    assert log.quota.admit(message, stamp=HookStamp("digest"))
    log.now += 3_600
    log.quota.awaited.take(Notice("a", 0, 1, is_settled=True))
    assert log.quota.awaited.charged_bytes == 0
    assert log.offer("b", 6_000)
