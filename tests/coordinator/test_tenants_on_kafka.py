"""A tenant's limits hold across nodes, and concern nobody else. Every node knows that a token's tenant exists."""

import asyncio

import jwt
import pytest

from admin.tenants import TenantStatus, forget_tenant, store_limits
from edge.mqtt.packets import Connect
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import FAILURE
from sluicemq.contracts.tenant_record import NO_TENANT_LIMITS, TenantLimits
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.live.peers import V5, Peer, eventually, within
from tests.live.raw import raw_connection

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

SECRET, FULL, REFUSED = "s" * 32, 0x97, 0x87
KEPT = Properties(session_expiry_interval=600)


@pytest.fixture(autouse=True)
def _tokens(monkeypatch):
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "jwt")
    monkeypatch.setenv("SLUICEMQ_AUTH_JWT_SECRET", SECRET)


def login(tenant, **claims):
    token = jwt.encode({"exp": 4_000_000_000, "mount_point": tenant, **claims}, jwt.Key.load(SECRET, "HS256"))
    return {"user_name": "-", "password": token.encode()}


async def limit(cluster, gateways, limits):
    await asyncio.to_thread(store_limits, SettingsLog(cluster.kafka, cluster.topics), "acme", limits)
    for gateway in gateways:
        tenants = gateway.coordinator.context.tenants
        await eventually(lambda tenants=tenants: tenants.limits_of("acme") == limits, "the limits are read")


async def connack(address, tenant, client_id, **fields):
    async with raw_connection(address) as raw:
        raw.version = V5
        raw.send(Connect(client_id, V5, **login(tenant), **fields))
        return (await raw.packet())[3]


async def test_sessions_are_counted_over_all_owners_and_their_successors(cluster, start):
    (first, gw1), (second, gw2) = await start("gw1"), await start("gw2")
    owners = [gateway.coordinator.sessions.owner for gateway in (first, second)]
    await eventually(lambda: all(len(owner._tenants.owned) == 1 for owner in owners), "both own a partition")
    await limit(cluster, (first, second), TenantLimits(sessions=5))

    async def admitted(address, tenant, numbers):
        return [await connack(address, tenant, f"c{number}", properties=KEPT) == 0 for number in numbers]

    assert await admitted(gw1, "acme", range(12)) == [True] * 5 + [False] * 7
    assert await admitted(gw2, "globex", range(12)) == [True] * 12
    await first.stop()
    _, gw3 = await start("gw3")
    assert await admitted(gw3, "acme", range(12)) == [True] * 5 + [False] * 7
    assert await connack(gw2, "acme", "c0") == 0  # It ends that session.
    recorded = second.coordinator.context.tenants.sessions
    await eventually(lambda: sum(recorded["acme"].values()) == 4, "the end is counted")
    assert await admitted(gw2, "acme", (20, 21)) == [True, False]


async def test_retained_messages_and_the_rate_are_limited_on_a_gateway_and_an_edge(cluster, start):
    gateway, gw1 = await start("gw1")
    _, edge1 = await start("edge1", role="edge")
    await limit(cluster, [gateway], TenantLimits(retained=3, retained_bytes=5_000))
    near, far = [await Peer.connect(address, **login("acme")) for address in (gw1, edge1)]
    other = await Peer.connect(edge1, **login("globex"))

    async def retained(peer, *topics, payload="x"):
        return [await peer.publish(topic, payload, retain=True) < FAILURE for topic in topics]

    assert await retained(near, "large", payload="x" * 5_000) == [False]
    assert await retained(near, "a", "b") + await retained(far, "c", "d", "a") == [
        True,
        True,
        True,
        False,
        True,
    ]
    assert await retained(other, *"abcde") == [True] * 5
    await retained(far, "a", payload="")
    view = gateway.coordinator.retained.view
    await eventually(lambda: view.tenant_messages["acme"] == 2, "the deletion is read")
    assert await retained(near, "d", "e") == [True, False]

    await limit(cluster, [gateway], TenantLimits(publish_rate="2:3600"))
    late = await Peer.connect(edge1, **login("acme"))  # The edge has its CONNACK after the new rate.
    assert [await peer.publish("t") == FULL for peer in (far, late, far, other)] == [
        False,
        False,
        True,
        False,
    ]
    await limit(cluster, [gateway], NO_TENANT_LIMITS)
    later = await Peer.connect(edge1, **login("acme"))
    assert await far.publish("t") != FULL
    for peer in near, far, other, late, later:
        peer.client.drop()


async def test_a_token_that_names_no_tenant_is_refused_everywhere_once_one_has_connected(cluster, start):
    gateway, gw1 = await start("gw1")
    _, edge1 = await start("edge1", role="edge")
    _, gw2 = await start("gw2")
    early = [await Peer.connect(address, **login(None)) for address in (gw1, gw2, edge1)]
    backend = await Peer.connect(edge1, **login(None, all_tenants=True))

    device = await Peer.connect(gw1, **login("north"))
    assert [await within(peer.client.ended) for peer in early] == [REFUSED] * 3
    assert await backend.publish("north/t") < FAILURE

    await device.client.disconnect()
    tenants = gateway.coordinator.context.tenants
    await eventually(lambda: not tenants.sessions, "the tenant has no session left")
    _, edge2 = await start("edge2", role="edge")
    _, gw3 = await start("gw3")
    for address in gw1, edge2, gw3:
        assert [await connack(address, tenant, "c") for tenant in (None, "North", "North")] == [REFUSED] * 3

    north = TenantStatus("north", 0, 0, 0, 0, NO_TENANT_LIMITS, [], 0)
    await eventually(lambda: not tenants.sessions, "the refused clients have no sessions")
    await asyncio.to_thread(forget_tenant, SettingsLog(cluster.kafka, cluster.topics), north)
    await eventually(lambda: not tenants.seen, "the tenant is forgotten")
    assert await connack(gw1, None, "c") == 0
    backend.client.drop()


async def test_an_edge_that_was_offline_learns_of_the_tenant(start, tmp_path):
    gateway, gw1 = await start("gw1")
    assert await connack(gw1, "north", "c") == 0
    await eventually(lambda: gateway.coordinator.context.tenants.seen, "the tenant is recorded")
    await gateway.stop()
    _, edge1 = await start("edge1", role="edge", spool=tmp_path / "spool")
    unaware = await Peer.connect(edge1, **login(None))
    await start("gw2")
    assert await within(unaware.client.ended) == REFUSED
