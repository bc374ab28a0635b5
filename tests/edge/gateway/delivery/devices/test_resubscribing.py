"""Subscribing again has the same effect for a DEVICE and an APPLICATION as for a clean session."""

import pytest

from edge.gateway.matching.history import SubscriptionHistory
from edge.gateway.matching.local import Subscription
from sluicemq.contracts import persisted_record, retained_record
from sluicemq.contracts.link.retained import ReplacedCopies
from sluicemq.contracts.publish_record import PublishRecord, encode_headers, routes_version_header
from sluicemq.contracts.session_event import StoredChange, StoredHistory
from tests.edge.gateway.delivery.applications import test_feed as application
from tests.edge.gateway.delivery.devices import test_feed as device
from tests.edge.gateway.delivery.devices.client import message_headers


def live(offset, qos=1, retain=False):
    record = PublishRecord("a", b"", "p", "gw", qos, retain=retain)
    return [*encode_headers(record), routes_version_header({0: 1}), *message_headers((0, offset))[-3:]]


def copy(offset, connection="connection"):
    retained = retained_record.RetainedRecord(PublishRecord("a", b"", "p", "gw", 1, retain=True), 0, offset)
    return retained_record.encode_copy_headers(retained, "a", connection)


class Session:
    """Resumed with a QoS 2 subscription to `a`. The record at offset 0 was queued while it was offline."""

    def __init__(self, is_application):
        self.is_application = is_application
        self.setting = (application if is_application else device).Setting()
        self.offset = 0
        self.stored = 5
        """The offset of the retained value's publish."""

    def subscribe(self, qos, floors=()):
        self.setting.client.subscriptions["a"] = Subscription(qos, floors=floors)

    def receives(self, headers):
        """(QoS, RETAIN) of what the next record of the log brings."""
        feed, message = self.setting.feed, persisted_record.decode(self.offset, b"c", b"x", headers)
        if self.is_application:
            feed.take(application.record_at(self.offset, headers))
            feed.pump()
        elif self.offset:
            self.setting.take(message)
        else:
            self.setting.load([message])
        self.offset += 1
        while self.setting.checks:
            query, answered = self.setting.checks.pop()
            answered(ReplacedCopies(() if query.copies == (("a", 0, self.stored),) else (0,)))
        return [(packet.qos, packet.retain) for packet in self.setting.client.packets()]


@pytest.fixture(params=["DEVICE", "APPLICATION"])
async def session(request):
    return Session(request.param == "APPLICATION")


@pytest.mark.parametrize("last", [live(5, retain=True), live(6)], ids=["the retained one", "a later one"])
async def test_a_new_subscription_gets_the_retained_message_whatever_an_ended_one_got(session, last):
    assert session.receives(last) == [(1, False)]
    session.subscribe(1, floors=(6,))
    assert session.receives(copy(5)) == [(1, True)]


async def test_a_replaced_subscription_gets_the_retained_message_after_later_live_ones(session):
    assert session.receives(live(6)) == [(1, False)]
    assert session.receives(copy(5)) == [(1, True)]


async def test_a_superseded_retained_message_is_not_sent(session):
    session.stored = 6
    assert session.receives(live(6, retain=True)) == [(1, False)]
    assert session.receives(copy(5)) == []


@pytest.mark.parametrize(("qos", "later"), [(0, []), (1, [(1, False)])])
async def test_queued_messages_keep_their_qos_when_the_subscription_is_replaced(session, qos, later):
    session.subscribe(qos)
    change = StoredChange((4,), (5,), (Subscription(2).stored("a"),))
    session.setting.client.history = SubscriptionHistory(StoredHistory(changes=(change,)))
    assert session.receives(live(5, qos=2)) == [(2, False)]
    assert session.receives(live(6, qos=2)) == later  # at QoS 0 the downlink delivers it


async def test_a_new_subscription_does_not_inherit_the_queue_of_an_ended_one(session):
    session.subscribe(1, floors=(5,))
    assert session.receives(live(5)) == []


@pytest.mark.parametrize(("connection", "sent"), [("earlier", []), ("connection", [(1, True)])])
async def test_a_copy_is_checked_only_if_its_successor_can_have_been_sent(session, connection, sent):
    session.stored = 6
    assert session.receives(copy(5, connection)) == sent


async def test_a_forgotten_topic_is_checked(session, monkeypatch):
    monkeypatch.setattr("edge.gateway.delivery.copy_checks._REMEMBERED", 0)
    session.stored = 6
    assert session.receives(live(6, retain=True)) == [(1, False)]
    assert [session.receives(copy(offset)) for offset in (5, 6)] == [[], [(1, True)]]
