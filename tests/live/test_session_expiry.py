"""A session lasts as long as its client asked for, whatever ends its connection."""

from collections.abc import Callable

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import ConnAck
from tests.edge.mqtt.test_reading import read_all
from tests.live.conftest import Connecting
from tests.live.device import V5, Device, device, subscribe_and_leave
from tests.live.raw import let_time_pass

pytestmark = pytest.mark.integration

FOR_EVER = 0xFFFF_FFFF
SHORT = 4
"""Seconds of expiry within which a client gets to another node, also on a busy machine."""
OUTLASTING = 3
"""A keep alive that ends after `SHORT`."""
FIN, CUT, GOODBYE = "FIN", "cut", "DISCONNECT"


async def end(here: Device, how: str) -> None:
    """End the connection, and wait until the gateway has noticed, unless nothing could show it."""
    if how == GOODBYE:
        await here.leave()
    elif how == FIN:
        here.raw.writer.write_eof()
        await here.raw.until_end()
    else:
        here.raw.cut()


@pytest.mark.mqtt(v5="3.1.2-23 4.1.0-2")
@pytest.mark.parametrize("how", [GOODBYE, FIN, CUT])
async def test_expiry_starts_at_disconnect(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str, how: str
) -> None:
    """The expiry interval starts at the disconnect; after it, the session and its messages are gone."""
    publisher = await connect(gw1)
    async with device(gw1, client_id, V5, session_expiry_interval=SHORT) as here:
        await here.subscribe(topic, 1)
        await let_time_pass(gw1, OUTLASTING)
        await end(here, how)
    async with device(gw2, client_id, V5, session_expiry_interval=SHORT) as here:
        assert here.session_present
        await publisher.publish(topic, "in time")
        assert await here.take(1) == ["in time"]
        await end(here, how)
    await let_time_pass(gw1, OUTLASTING)
    await publisher.publish(topic, "for nobody")
    async with device(gw1, client_id, V5) as here:
        assert not here.session_present
        await here.subscribe(topic, 1)
        await publisher.publish(topic, "again")
        assert await here.take(1) == ["again"]


@pytest.mark.parametrize("how", [GOODBYE, FIN, CUT])
@pytest.mark.parametrize("expiry", [0, FOR_EVER])
async def test_the_last_connect_sets_the_expiry(
    gw1: MqttAddress, gw2: MqttAddress, client_id: str, expiry: int, how: str
) -> None:
    """A resumed session takes the new connection's expiry interval."""
    async with device(gw1, client_id, V5, session_expiry_interval=SHORT) as here:
        await end(here, how)
    async with device(gw2, client_id, V5, session_expiry_interval=expiry) as here:
        assert here.session_present
        await end(here, how)
    await let_time_pass(gw1, OUTLASTING)
    async with device(gw1, client_id, V5, session_expiry_interval=0) as here:
        assert here.session_present == (expiry == FOR_EVER)


@pytest.mark.parametrize("expiry", [0, 1, 3600, FOR_EVER])
async def test_expiry_is_granted_up_to_a_week(gw1: MqttAddress, client_id: str, expiry: int) -> None:
    """The CONNACK may omit an interval that is granted unchanged [MQTT-3.2.2-21]."""
    async with device(gw1, client_id, V5, session_expiry_interval=expiry) as here:
        [connack] = read_all([here.raw.connack], here.raw.version)
        assert isinstance(connack, ConnAck)
        told = connack.properties.session_expiry_interval
        assert told in (None, expiry) if expiry < 604_800 else told == 604_800
        here.raw.send("E0 07 00 05 11 00000000")


@pytest.mark.mqtt(v5="4.4.0-1")
@pytest.mark.parametrize("name", ["device", "app"])
async def test_resuming_with_expiry_0_delivers_queued_messages(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    unique: Callable[[str], str],
    name: str,
) -> None:
    """A client that resumes with expiry 0 gets queued and live messages, and its session ends on disconnect."""
    publisher, client_id = await connect(gw1), unique(name)
    await subscribe_and_leave(gw1, client_id, topic, 2, version=V5)
    for qos in (1, 2):
        await publisher.publish(topic, f"kept {qos}", qos)
    async with device(gw2, client_id, V5, session_expiry_interval=None) as here:
        assert here.session_present
        assert await here.take(2) == ["kept 1", "kept 2"]
        await publisher.publish(topic, "live", 2)
        assert await here.take(1) == ["live"]
        await here.subscribe(f"{topic}/more", 1)
        await publisher.publish(f"{topic}/more", "more", 1)
        assert await here.take(1) == ["more"]
        await publisher.publish(topic, "never acknowledged", 1)
        assert (await here.next()).payload == b"never acknowledged"
        await here.leave()
    async with device(gw1, client_id, V5) as here:
        assert not here.session_present
        await here.subscribe(f"{topic}/again", 1)
        await publisher.publish(topic, "for nobody", 1)
        await publisher.publish(f"{topic}/again", "again", 1)
        assert await here.take(1) == ["again"]
