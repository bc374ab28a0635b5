"""Subscribing again has the same effect for a DEVICE and an APPLICATION as for a clean session."""

import pytest

from edge.gateway.delivery.sender import Earlier
from edge.gateway.matching.history import SubscriptionHistory
from edge.gateway.matching.local import Subscription
from sluicemq.contracts import persisted_record, retained_record
from sluicemq.contracts.publish_record import PublishRecord, encode_headers, routes_version_header
from sluicemq.contracts.session_event import StoredChange, StoredHistory
from tests.edge.gateway.delivery.applications import test_feed as application
from tests.edge.gateway.delivery.devices import test_feed as device
from tests.edge.gateway.delivery.devices.client import message_headers


def live(offset, qos=1, retain=False):
    record = PublishRecord("a", b"", "p", "gw", qos, retain=retain)
    return [*encode_headers(record), routes_version_header({0: 1}), *message_headers((0, offset))[-3:]]


def copy(offset, is_new):
    retained = retained_record.RetainedRecord(PublishRecord("a", b"", "p", "gw", 1, retain=True), 0, offset)
    return retained_record.encode_copy_headers(retained, "a", is_new=is_new)


class Session:
    """Resumed with a QoS 2 subscription to `a`. The record at offset 0 was queued while it was offline."""

    def __init__(self, is_application):
        self.is_application = is_application
        self.setting = (application if is_application else device).Setting()
        self.offset = 0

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
        return [(packet.qos, packet.retain) for packet in self.setting.client.packets()]


@pytest.fixture(params=["DEVICE", "APPLICATION"])
async def session(request):
    return Session(request.param == "APPLICATION")


@pytest.mark.parametrize("last", [live(5, retain=True), live(6)], ids=["the retained one", "a later one"])
async def test_a_new_subscription_gets_the_retained_message_whatever_an_ended_one_got(session, last):
    assert session.receives(last) == [(1, False)]
    session.subscribe(1, floors=(6,))
    assert session.receives(copy(5, is_new=True)) == [(1, True)]


async def test_a_replaced_subscription_gets_the_retained_message_after_later_live_ones(session):
    assert session.receives(live(6)) == [(1, False)]
    assert session.receives(copy(5, is_new=False)) == [(1, True)]


async def test_a_superseded_retained_message_is_not_sent(session):
    assert session.receives(live(6, retain=True)) == [(1, False)]
    assert session.receives(copy(5, is_new=False)) == []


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


async def test_a_superseded_retained_message_is_not_sent_after_the_loss_of_a_node():
    setting = device.Setting()
    for offset, headers in enumerate([live(6, retain=True), copy(5, is_new=True)]):
        setting.sender.send(persisted_record.decode(offset, b"c", b"x", headers), Earlier.PROBABLY_SENT)
    assert [packet.retain for packet in setting.client.packets()] == [False]


async def test_no_older_value_of_an_ended_subscription_follows_the_new_ones_copy(session):
    session.subscribe(1, floors=(5,))
    change = StoredChange((2,), (5,), (Subscription(1).stored("a"),))
    session.setting.client.history = SubscriptionHistory(StoredHistory(changes=(change,)))
    assert session.receives(copy(5, is_new=True)) == [(1, True)]
    assert [session.receives(live(offset, retain=True)) for offset in (4, 5, 6)] == [[], [], [(1, False)]]
