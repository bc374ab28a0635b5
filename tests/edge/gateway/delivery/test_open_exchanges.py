"""A QoS 2 message that a lost node may have sent gets its PUBREL, even if the next connection drops it (I5)."""

import asyncio

import pytest

from edge.gateway.matching.local import Subscription
from edge.mqtt.packets import PubComp, PubRel
from sluicemq.contracts.persisted_record import packet_id
from tests.edge.gateway.delivery.applications import test_feed as application
from tests.edge.gateway.delivery.devices import test_feed as device
from tests.edge.gateway.delivery.devices.client import message

COUNT = 25
"""More than a window: any number of lost acknowledgements can precede the open exchange."""


async def released(is_application, subscriptions, sent=None, qos=2):
    """The packet ids that get a PUBREL. Each must be logged first, and the queue must end up empty."""
    here = application.Setting(sent=sent, replay_end=COUNT) if is_application else device.Setting()
    here.client.subscriptions, found = subscriptions, []
    if is_application:
        here.take(*range(COUNT), qos=qos)
    else:
        here.load([message(offset, qos=qos) for offset in range(COUNT)], sent=sent)
    for _ in range(COUNT):
        await asyncio.sleep(0)
        assert here.client.packets() == []
        while logged := (here.told if is_application else here.log.noted):
            _, durable = logged.pop(0)
            durable(*[application.Result()] * is_application)
        for packet in here.client.packets():
            assert isinstance(packet, PubRel)
            found.append(packet.packet_id)
            here.answer(PubComp(packet.packet_id))
    assert (here.feed.reading.floor if is_application else len(here.log.done)) == COUNT
    return found


@pytest.mark.parametrize("is_application", [False, True])
@pytest.mark.parametrize("held", [{}, {"a": Subscription(2, floors=(COUNT,))}], ids=["ended", "made anew"])
async def test_only_an_exchange_that_may_be_open_is_released(is_application, held):
    assert await released(is_application, held) == list(map(packet_id, range(COUNT)))
    assert await released(is_application, held, sent=()) == []
    assert await released(is_application, held, qos=1) == []
