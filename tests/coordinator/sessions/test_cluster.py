"""Two gateways on one Kafka: one live connection per client id, and sessions resume on either gateway."""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

from admin.node.combined import Gateway
from admin.stack.gateway import MqttAddress
from bench.relay import KafkaRelay
from coordinator.sessions.will_publications import WillPublications
from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect, Will
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.link.port import Log
from sluicemq.contracts.session_event import ConnectRequested, encode
from sluicemq.kafka_config.timeouts import round_trip
from tests.live.peers import eventually
from tests.nodes import Cluster, SharedGateways, Starting
from tests.topic_records import committed_records, values_of

pytestmark = [pytest.mark.system, pytest.mark.simulated]

V3_1_1, V5 = ProtocolVersion.V3_1_1, ProtocolVersion.V5
in_both_roles = pytest.mark.parametrize("two", ["combined", "edge"], indirect=True)


@pytest.fixture
async def two(start: Starting, request) -> tuple[MqttAddress, MqttAddress]:
    """A node in the requested role, and a gateway."""
    role = getattr(request, "param", "combined")
    (_, first), (_, other) = await asyncio.gather(start("gw1", role), start("gw2"))
    return first, other


async def join(
    address: MqttAddress,
    client_id: str,
    expiry: int | None = None,
    version: ProtocolVersion = V5,
    **fields: Any,
) -> Client:
    """Connect a client, by default without a clean start."""
    properties = Properties(session_expiry_interval=expiry)
    settings: dict[str, Any] = {"clean_start": False, "properties": properties} | fields
    return await Client.connect(address.host, address.port, Connect(client_id, version, **settings))


def present(client: Client) -> bool:
    """The Session Present flag."""
    return client.connected.result().session_present


class TestOnTwoGateways(SharedGateways):
    async def test_an_abandoned_connect_does_not_block_the_client_id(
        self, two: tuple[MqttAddress, MqttAddress], unique: Callable[[str], str]
    ) -> None:
        name = unique("w")
        for number in range(10):
            impatient = asyncio.create_task(join(two[number % 2], name, 60))
            await asyncio.sleep(0.002 * number)  # the CONNECT is in flight
            impatient.cancel()
            with suppress(asyncio.CancelledError, ConnectionLostError):
                await impatient
        for _ in range(10):
            # An abandoned CONNECT that is still in flight can take the session over, but each only once.
            with suppress(ConnectionLostError):
                await (await join(two[0], name, 60)).ping()
                return
        pytest.fail("every new connection was closed")


@in_both_roles
async def test_concurrent_connects_leave_one_connection(
    two: tuple[MqttAddress, MqttAddress], unique: Callable[[str], str]
) -> None:
    """Forty concurrent connects with one client id."""
    name = unique("storm")

    async def attempt(number: int) -> Client | None:
        try:
            return await join(two[number % 2], name, 300, (V3_1_1, V5)[number // 2 % 2])
        except ConnectionLostError:
            return None

    clients = [client for client in await asyncio.gather(*map(attempt, range(40))) if client]
    assert clients
    while len([client for client in clients if not client.ended.done()]) > 1:
        await asyncio.wait(
            [client.ended for client in clients if not client.ended.done()], return_when="FIRST_COMPLETED"
        )
    [last] = [client for client in clients if not client.ended.done()]
    await last.ping()


async def test_a_gateway_without_a_store_offers_no_sessions(
    start: Starting, unique: Callable[[str], str], caplog: pytest.LogCaptureFixture
) -> None:
    gateway, address = await start("gw1", store=None)
    name = unique("n")
    client = await join(address, name, 60)
    assert client.connected.result().properties.session_expiry_interval == 0
    client.drop()
    assert not present(await join(address, name, 60))
    await join(address, unique("clean"), 0)
    assert gateway.counters.sessions_not_kept == 2
    assert caplog.text.count("set SLUICEMQ_STORE") == 1


def delayed(topic: str, delay: int) -> Will:
    """A will with a delay."""
    return Will(topic, b"gone", 1, properties=Properties(will_delay_interval=delay))


@pytest.mark.parametrize("nodes", [["gw1"], ["gw1", "gw2"]], ids=["alone", "together"])
@pytest.mark.long_repeats
async def test_the_last_gateways_publish_their_wills_before_they_stop(
    nodes, start, cluster, unique, monkeypatch
):
    """More than one batch of a slow owner."""
    prepare = WillPublications.prepare
    monkeypatch.setattr(WillPublications, "prepare", lambda *given: time.sleep(2) or prepare(*given))
    monkeypatch.setattr("coordinator.sessions.service._APPLY_SECONDS", 120)
    started, topic = await asyncio.gather(*map(start, nodes)), unique("last")
    names = [f"{topic}-{number}" for number in range(1_200)]
    clients = await asyncio.gather(
        *(
            join(started[number % len(nodes)][1], name, will=Will(topic, name.encode(), 1))
            for number, name in enumerate(names)
        )
    )
    await asyncio.gather(*(gateway.stop() for gateway, _ in started))
    await asyncio.gather(*(client.ended for client in clients))
    assert sorted(published(cluster, topic)) == sorted(name.encode() for name in names)


@pytest.mark.long
@pytest.mark.only_real("a relay to Kafka")
async def test_the_last_gateway_publishes_its_wills_on_a_slow_kafka(start, cluster, unique):
    topic = unique("slow")
    names = [f"{topic}-{number}" for number in range(1_200)]
    with KafkaRelay(cluster.kafka) as relay:
        gateway, address = await start("gw1", kafka=relay.bootstrap)
        clients = await asyncio.gather(
            *(join(address, name, will=Will(topic, name.encode(), 1)) for name in names)
        )
        relay.round_trip = 2.0
        await eventually(lambda: round_trip(gateway.config.connection).is_slow, "a slow Kafka")
        await gateway.stop()
    await asyncio.gather(*(client.ended for client in clients))
    assert sorted(published(cluster, topic)) == sorted(name.encode() for name in names)


@pytest.mark.long
@pytest.mark.usefixtures("two")
async def test_a_delayed_will_survives_its_gateways_shutdown(
    start: Starting, cluster: Cluster, unique: Callable[[str], str]
) -> None:
    gateway, address = await start("gw3")
    name, topic = unique("ws"), unique("ws")
    client = await join(address, name, 60, will=delayed(topic, 2))
    lingering = await join(address, f"{name}2", 60, will=delayed(topic, 2))
    began_at = time.time()
    lingering.drop()
    await lingering.ended
    await gateway.stop()
    await client.ended
    await eventually(lambda: len(published(cluster, topic)) == 2, "both wills")
    for record in committed_records(cluster.kafka, cluster.topics.publishes):
        assert record.key() != topic.encode() or record.timestamp()[1] / 1_000 - began_at > 1.9


async def test_a_connection_unknown_to_its_gateway_is_released(
    two: tuple[MqttAddress, MqttAddress], start: Starting, unique: Callable[[str], str]
) -> None:
    """The node reports that it has no such connection, and the owner accepts the client."""
    gateway, address = await start("gw3")
    name = unique("u")
    ghost = ConnectRequested("gw3", gateway.edge.context.incarnation, "c-ghost", False, 0, 5, "DEVICE", 0)
    await appended(gateway, Log.SESSION_EVENTS, name.encode(), encode(ghost))
    assert not present(await join(two[0], name))
    await join(address, name)


async def appended(gateway: Gateway, log: Log, key: bytes, value: bytes | None) -> None:
    """Write a record as the gateway's edge, and wait until it is in Kafka."""
    result = asyncio.get_running_loop().create_future()
    gateway.edge.context.link.append(log, key, value, done=result.set_result)
    assert not (await result).error


def published(cluster: Cluster, topic: str) -> list[bytes]:
    """The payloads of an MQTT topic in the log of publishes."""
    return values_of(cluster.kafka, cluster.topics.publishes, topic.encode())
