"""Outbound topic aliases: only a connection's first message on a topic carries its name.

The other live tests cover clients that allow no aliases, since they could not resolve one.
"""

from collections.abc import Callable

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import PubAck
from edge.mqtt.properties import Properties
from tests.live.conftest import Connecting
from tests.live.device import Device
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

PERSISTENT = Properties(topic_alias_maximum=1, session_expiry_interval=600)


@pytest.mark.parametrize(
    "properties", [Properties(topic_alias_maximum=1), PERSISTENT], ids=["clean", "persistent"]
)
async def test_an_aliased_topic_is_named_once_per_connection(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    unique: Callable[[str], str],
    properties: Properties,
) -> None:
    publisher, client_id = await connect(gw1), unique("aliases")
    async with raw_connection(gw2, 5, client_id, properties=properties) as raw:
        await Device(raw).subscribe(f"{topic}/#", 1)
        came = []
        for number, name in enumerate(("a", "a", "b", "a")):
            await publisher.publish(f"{topic}/{name}", str(number), min(number, 1))
            came.append(await Device(raw).next())  # order is only promised within a topic and QoS
        names = [(each.topic, each.properties.topic_alias) for each in came]
        assert names[2] == (f"{topic}/b", None)
        assert sorted(names[:2] + names[3:]) == [("", 1), ("", 1), (f"{topic}/a", 1)]
    if properties is not PERSISTENT:
        return
    async with raw_connection(gw1, 5, client_id, clean_start=False, properties=PERSISTENT) as raw:
        again = [await Device(raw).next() for _ in range(3)]
        assert [(each.topic, each.properties.topic_alias, each.dup) for each in again] == [
            (f"{topic}/a", 1, True),
            (f"{topic}/b", None, True),
            ("", 1, True),
        ]
        for each in again:
            raw.send(PubAck(each.packet_id))
        assert await raw.until_pong() == b""
