"""Outbound QoS 2 when an earlier gateway's records reach Kafka late or never (I5)."""

import pytest

from edge.mqtt.packets import PubAck, PubComp, PubRec, PubRel
from sluicemq.contracts.link.port import FENCED, Result
from sluicemq.contracts.persisted_record import packet_id
from sluicemq.contracts.publish_record import MessageProperties
from tests.edge.gateway.delivery.applications import test_feed as application
from tests.edge.gateway.delivery.devices import test_feed as device
from tests.edge.gateway.delivery.devices.client import message

FIRST, SECOND = 0, 65_535
ID = packet_id(FIRST)
"""Of both. A PUBREL for the first would make the client take a resent second one as new."""
EXPIRED = MessageProperties(message_expiry=1, published_at_ms=1)


async def test_a_devices_packet_id_is_reused_only_after_pubcomp_is_durable():
    here = device.Setting()
    here.load([message(SECOND, qos=2)], received=[FIRST])
    assert here.client.packets() == [PubRel(ID)]
    here.answer(PubComp(ID))
    assert here.client.packets() == []
    assert here.log.is_hurried
    here.log.completions.pop()()
    assert here.publishes() == [(ID, b"%d" % SECOND, False)]


@pytest.mark.parametrize(("result", "sent"), [(Result(), [(SECOND, False)]), (FENCED, [])])
async def test_an_applications_packet_id_is_reused_only_after_pubcomp_is_durable(result, sent):
    here = application.Setting()
    here.take(FIRST, SECOND, qos=2)
    assert here.sent() == [(FIRST, False)]
    here.answer(PubRec(ID))
    here.progress_reporter.settle(here.feed)
    here.told.pop()[1](Result())
    assert here.client.packets() == [PubRel(ID)]
    here.answer(PubComp(ID))
    assert here.sent() == []
    here.progress_reporter.settle(here.feed)
    here.told.pop()[1](result)
    assert here.sent() == sent


async def test_a_pubrec_logged_after_its_packet_id_was_reused_gets_no_pubrel():
    here = device.Setting()
    here.load([message(SECOND, qos=2)], received=[FIRST], sent=[SECOND])
    assert here.publishes() == [(ID, b"%d" % SECOND, True)]
    assert here.log.done == [FIRST]


@pytest.mark.parametrize("is_received", [True, False])
async def test_a_message_that_waits_for_its_packet_id_is_not_reported_as_sent(is_received):
    here = device.Setting()
    pending, received = ([], [FIRST]) if is_received else ([FIRST], [])
    here.load([message(at, qos=2) for at in (*pending, SECOND)], received, sent=None)
    assert here.feed.unacknowledged() == pending


async def test_a_device_completes_an_expired_exchange_behind_lost_acknowledgements():
    here = device.Setting(receive_maximum=1)
    here.load([*map(message, range(20)), message(20, qos=2, properties=EXPIRED)], sent=None)
    for offset in range(20):
        here.answer(PubAck(packet_id(offset)))
    assert here.publishes()[-1] == (packet_id(19), b"19", False)
    [(offset, durable)] = here.log.noted
    durable()
    assert (offset, here.client.packets()) == (20, [PubRel(packet_id(20))])


async def test_an_application_completes_an_expired_exchange_behind_lost_acknowledgements():
    here = application.Setting(sent=None, replay_end=21, receive_maximum=1)
    here.take(*range(20))
    here.take(20, 21, qos=2, properties=EXPIRED)
    for offset in range(20):
        here.answer(PubAck(packet_id(offset)))
    assert here.sent()[-1] == (19, False)
    here.progress_reporter.settle(here.feed)
    here.told.pop()[1](Result())
    assert here.client.packets() == [PubRel(packet_id(20))]
