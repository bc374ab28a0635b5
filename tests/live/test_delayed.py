"""Delayed publishes through the router: timing, preserved properties and rejections."""

import asyncio

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from tests.live.conftest import Connecting

pytestmark = pytest.mark.integration


@pytest.mark.also_real
async def test_delayed_messages_arrive_when_due_with_their_properties(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """A client that subscribes before they are due also receives them (I2)."""
    subscriber, publisher = await connect(gw2), await connect(gw1)
    properties = Properties(
        message_expiry_interval=60,
        content_type="x",
        correlation_data=b"\0\xff",
        user_properties=(("k", "1"), ("k", "2")),
    )
    began_at = asyncio.get_running_loop().time()
    assert await publisher.publish(f"$delayed/4/{topic}", "4", 2, properties=properties, retain=True) == 0
    assert await publisher.publish(f"$delayed/2/{topic}", "2", 1) == 0
    assert await publisher.publish(f"$delayed/2/{topic}", "2 again", 0) == 0
    assert await publisher.publish(f"$delayed/0/{topic}", "before anybody listens", 1) == 0
    await subscriber.subscribe(topic, qos=2, retain_as_published=True, retain_handling=2)
    await publisher.publish(topic, "now")
    came = [message for message in await subscriber.take(4) if message.payload != b"before anybody listens"]
    came += await subscriber.take(4 - len(came))
    assert asyncio.get_running_loop().time() - began_at >= 4
    assert sorted(message.payload for message in came) == [b"2", b"2 again", b"4", b"now"]
    assert [message.qos for message in came if message.payload.startswith((b"2", b"4"))] == [1, 0, 2]
    last = came[-1]
    assert last.topic == topic
    assert last.retain
    assert 57 < (last.properties.message_expiry_interval or 0) <= 60  # from its publication on
    assert (last.properties.content_type, last.properties.correlation_data) == ("x", b"\0\xff")
    assert last.properties.user_properties == (("k", "1"), ("k", "2"))


async def test_invalid_intervals_and_topics(connect: Connecting, gw1: MqttAddress, topic: str) -> None:
    publisher = await connect(gw1)
    for wrong in (f"$delayed/4294968/{topic}", f"$delayed/x/{topic}", "$delayed/5/", "$delayed/1/$SYS/x"):
        assert await publisher.publish(wrong, "x", 1) == ReasonCode.TOPIC_NAME_INVALID
        assert await publisher.publish(wrong, "x", 2) == ReasonCode.TOPIC_NAME_INVALID
