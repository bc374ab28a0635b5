"""Limits on two gateways and one Kafka, as clients see them."""

import asyncio
from collections.abc import Callable, Sequence
from itertools import cycle
from typing import TYPE_CHECKING, Any

import pytest

from admin.stack.gateway import MqttAddress
from coordinator.sessions.late_events import LATE_MS
from edge.client import ConnectionLostError
from edge.gateway.limits.rate import Rate
from edge.mqtt.packets import Connect
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.writing import write_packet
from tests.coordinator.sessions.test_cluster import join, present

if TYPE_CHECKING:
    from tests.nodes import Starting

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

V3_1_1, V5 = ProtocolVersion.V3_1_1, ProtocolVersion.V5
_TIMEOUT = 90  # seconds; it normally takes tens of milliseconds


async def rejection(address: MqttAddress, client_id: str, expiry: int = 300, **fields: Any) -> str:
    """The rejection reason; empty if the client is accepted, in which case it stays connected."""
    try:
        await join(address, client_id, expiry, **fields)
    except ConnectionLostError as error:
        return str(error)
    return ""


async def refused(where: Sequence[MqttAddress], name: Callable[[], str]) -> str:
    """Connect to alternating gateways until one rejects; recent grants may exceed the quota."""
    async with asyncio.timeout(_TIMEOUT):
        for address in cycle(where):
            if told := await rejection(address, name()):
                return told
    return ""


async def end(address: MqttAddress, client_id: str) -> None:
    """End a client's session."""
    client = await join(address, client_id, 0, clean_start=True)
    await client.disconnect()


@pytest.mark.mqtt(v3="3.2.2-4 3.2.2-5", v5="3.2.2-7")
async def test_quotas_are_cluster_wide(start: Starting, unique: Callable[[str], str]) -> None:
    quotas: dict[str, Any] = {"sessions_limit": 6, "applications_limit": 1, "application_clients": "app.*"}
    (_, first), (_, other) = await asyncio.gather(start("gw1", **quotas), start("gw2", **quotas))
    where = (first, other)
    application = await join(first, unique("app"), 300)
    devices = [await join(where[number % 2], unique(f"q{number}"), 300) for number in range(4)]
    assert "0x97" in await refused((other, first), lambda: unique("app"))
    assert "0x97" in await refused(where, lambda: unique("more"))
    assert "0x88" in await rejection(first, unique("more"), version=V3_1_1)  # return code 3

    name = devices[0]._name
    devices[0].drop()
    await devices[0].ended
    returned = await join(other, name, 300)
    assert present(returned)  # an existing session may always reconnect
    assert "0x97" in await rejection(other, unique("more"))

    for device in devices:
        await end(first, device._name)
    async with asyncio.timeout(_TIMEOUT):
        while await rejection(other, unique("late")):  # until the ends have been seen there
            await application.ping()


@pytest.mark.mqtt(v3="3.3.5-2")
async def test_publishes_above_the_rate_are_rejected(start: Starting, unique: Callable[[str], str]) -> None:
    rate = {"incoming_rate_enabled": True, "incoming_rate_config": "3:3600"}
    _, address = await start("gw1", **rate)
    client = await join(address, unique("v5"), clean_start=True)
    reasons = [await client.publish("t", qos=1 + number % 2) for number in range(5)]
    assert [reason in (0, 0x10) for reason in reasons] == [True, True, True, False, False]
    assert reasons[3:] == [0x97, 0x97]
    client.publish("t")
    await client.ping()  # still connected
    older = await join(address, unique("v3"), version=V3_1_1, clean_start=True)
    for _ in range(3):
        await older.publish("t", qos=1)
    with pytest.raises(ConnectionLostError):
        await older.publish("t", qos=1)
    again = await join(address, older._name, version=V3_1_1, clean_start=True)
    with pytest.raises(ConnectionLostError):
        await again.publish("t", qos=1)  # reconnecting does not reset the rate


async def test_a_connect_that_waited_does_not_take_over_from_its_clients_retry_elsewhere(
    start, unique, monkeypatch
):
    """Its socket still looks open, as when a NAT has dropped it."""
    (_, busy), (_, other) = await asyncio.gather(start("gw1", connection_rate="1:3600"), start("gw2"))
    await join(busy, unique("first"), 0)
    name = unique("device")
    reader, writer = await asyncio.open_connection(busy.host, busy.port)
    writer.write(write_packet(Connect(name, V3_1_1, clean_start=False), V3_1_1))
    await asyncio.sleep(LATE_MS / 1_000)  # the client's patience
    retry = await join(other, name, 300)
    monkeypatch.setattr(Rate, "wait", lambda *_: 0.0)  # The first CONNECT gets its turn.
    async with asyncio.timeout(_TIMEOUT):
        assert await reader.read(4) == b""
    writer.close()
    await retry.ping()
