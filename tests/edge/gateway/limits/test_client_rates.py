"""Per-client publish and delivery rates, across reconnects."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from edge.gateway.connections.connection import Connection
from edge.gateway.limits.client_rates import ClientRates, open_rates
from edge.gateway.limits.rate import take
from edge.gateway.settings.config import GatewayConfig
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import Publish
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from tests.edge.gateway.sessions.test_clients import Harness
from tests.edge.mqtt.test_reading import read_all

V3_1_1, V5 = ProtocolVersion.V3_1_1, ProtocolVersion.V5
both_versions = pytest.mark.parametrize("version", [V3_1_1, V5])


class Limited(Harness):
    """A gateway's rate-limited clients, on a fake clock."""

    def __init__(self, **settings: Any) -> None:
        super().__init__()
        self.now = 1_000.0
        asyncio.get_running_loop().time = lambda: self.now  # type: ignore[method-assign]
        self.woken: list[Connection] = []
        rates = open_rates(GatewayConfig(node="gw1", kafka="none", **settings))
        assert rates is not None
        self.rates: ClientRates = rates

    def accepted(self, connection: Connection) -> None:
        self.rates.accepted(connection)
        connection.feed = SimpleNamespace(
            pump=lambda: self.woken.append(connection), completed=lambda _: None, progress=lambda: None
        )

    def resume(self, connection: Connection, *rest: Any) -> None:
        connection.is_persistent = connection.handle is not None and connection.handle.is_persistent
        super().resume(connection, *rest)

    def ended(self, connection: Connection, event: Any) -> None:
        self.rates.ended(connection)
        super().ended(connection, event)

    async def pass_time(self, seconds: float) -> None:
        """Advance the clock and run the timers that are due."""
        self.now += seconds
        for _ in range(5):
            await asyncio.sleep(0)


def send(connection: Connection, *numbers: int, qos: int = 1) -> None:
    for number in numbers:
        connection.core.deliver(OutgoingMessage("t", b"%d" % number), qos)


def got(connection: Connection) -> list[int]:
    packets = read_all(connection.core.data_to_send(), connection.core.version)
    return [int(packet.payload) for packet in packets if isinstance(packet, Publish)]


def outgoing(config: str) -> dict[str, Any]:
    return {"outgoing_rate_enabled": True, "outgoing_rate_config": config}


@both_versions
async def test_qos_1_above_the_rate_waits_in_order(version: ProtocolVersion) -> None:
    harness = Limited(**outgoing("2:10"))
    client = harness.connected(version=version)
    asked: list[None] = []
    client.wants_more = lambda: asked.append(None)
    send(client, *range(4))
    assert got(client) == [0, 1]
    await harness.pass_time(4.9)
    assert got(client) == []
    await harness.pass_time(0.2)
    assert (got(client), len(asked), harness.woken) == ([2], 1, [client])
    await harness.pass_time(60)
    assert got(client) == [3]
    send(client, *range(4, 7))
    assert got(client) == [4]  # the fourth was only just sent


@both_versions
async def test_qos_0_above_the_rate_is_dropped(version: ProtocolVersion) -> None:
    harness = Limited(**outgoing("2:10"))
    client = harness.connected(version=version)
    assert client.outflow is not None
    assert [client.outflow.take() for _ in range(3)] == [True, True, False]
    send(client, 0)  # both count alike
    assert got(client) == []
    await harness.pass_time(5.1)
    assert got(client) == [0]
    assert not client.outflow.take()


async def test_a_closed_connection_is_not_woken() -> None:
    harness = Limited(**outgoing("1:10"))
    client = harness.connected()
    send(client, 0, 1)
    assert got(client) == [0]
    client.eof_received()
    await harness.pass_time(60)
    assert harness.woken == []


async def test_a_reconnect_keeps_the_remaining_allowance() -> None:
    """Otherwise a client could evade its limit by reconnecting."""
    harness = Limited(**outgoing("1:10"), incoming_rate_enabled=True, incoming_rate_config="1:10")
    for number in range(3):
        client = harness.connected(clean_start=True)
        may_publish, may_get = (
            take(client.incoming, harness.now),
            client.outflow is not None and client.outflow.take(),
        )
        assert (may_publish, may_get) == (not number, not number)
        client.eof_received()
        await harness.pass_time(1)
    other = harness.connected(client_id="other")
    assert take(other.incoming, harness.now)
    await harness.pass_time(60)
    assert take(harness.connected().incoming, harness.now)


async def test_a_device_has_a_separate_rate_for_persisted_messages() -> None:
    harness = Limited(stored_rate_enabled=True, stored_rate_config="1:10")
    passing = harness.connected(clean_start=True)
    assert (passing.outflow, passing.incoming) == (None, ())
    device = harness.connected(client_id="device", properties=Properties(session_expiry_interval=60))
    assert device.outflow is not None
    assert all(device.outflow.take() for _ in range(10))  # QoS 0 is not persisted
    assert device.core.can_deliver_as(1)
    device.core.deliver_as(1, OutgoingMessage("t", b"1"), 1)
    assert not device.core.can_deliver_as(2)
    await harness.pass_time(10.1)
    assert harness.woken == [device]
    assert device.core.can_deliver_as(2)
    application = harness.connected(client_id="app", properties=Properties(session_expiry_interval=60))
    assert application.handle is not None
    application.handle.client_type = "APPLICATION"
    application.outflow = None
    harness.rates.accepted(application)
    assert application.outflow is None


async def test_the_total_rate_counts_both_directions_but_delays_no_delivery() -> None:
    harness = Limited(total_rate_enabled=True, total_rate_config="4:8")
    first, other = harness.connected(), harness.connected(client_id="other")
    assert take(first.incoming, harness.now)
    assert other.outflow is not None
    assert other.outflow.take()
    send(other, *range(4))
    assert got(other) == [0, 1, 2, 3]
    assert not take(first.incoming, harness.now)
    await harness.pass_time(4)  # two tokens refill, but six of four were spent
    assert not take(first.incoming, harness.now)
    assert not other.outflow.take()
    await harness.pass_time(2.1)
    assert other.outflow.take()
    assert not take(first.incoming, harness.now)


async def test_no_limiter_is_created_without_limits() -> None:
    assert open_rates(GatewayConfig(node="gw1", kafka="none")) is None
