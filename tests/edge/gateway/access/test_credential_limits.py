"""Disabled and limited credentials on a gateway, with real providers and a real database."""

import asyncio
import random

import pytest

from edge.gateway.limits.client_rates import open_rates
from edge.gateway.limits.rate import take
from edge.gateway.settings.config import GatewayConfig
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.identity.basic import BasicProvider
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.limits import Limits
from sluicemq.identity.providers.basic import BasicInThreads
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.edge.gateway.access.harness import V3_1_1, Guarded, allowing


class Gateway(Guarded):
    """Its second provider accepts everybody."""

    def __init__(self, database):
        self.stored = StoredCredentials(database)
        for name in ("ann", "bob"):
            self.stored.add(BasicCredentials(name=name, username=name))
        super().__init__(BasicInThreads(BasicProvider(self.stored), threads=2), allowing(), database=database)

    async def limit(self, **limits):
        self.stored.change_limits("ann", lambda _: Limits(**limits))
        await self.look()


@pytest.fixture
async def gateway(database):
    gateway = Gateway(database)
    yield gateway
    await gateway.access.close()


async def test_disabling_ends_connections_until_enabled(gateway):
    ann, bob = await gateway.accept("a", user_name="ann"), await gateway.accept("b", user_name="bob")
    gateway.stored.set_enabled("ann", False)
    await gateway.look()
    assert await gateway.farewell(ann) == ReasonCode.NOT_AUTHORIZED
    assert await gateway.code(gateway.connect("b", user_name="ann")) == ReasonCode.BAD_USER_NAME_OR_PASSWORD
    assert gateway.state(bob) is State.CONNECTED
    gateway.stored.set_enabled("ann", True)
    assert (await gateway.accept("a", user_name="ann")).permissions is None

    assert (gateway.counters.unauthorized, gateway.clients._counters.protocol_errors) == (1, 0)
    bob.data_received(b"\0\0")
    assert gateway.clients._counters.protocol_errors == 1


@pytest.mark.integration
async def test_the_oldest_client_ids_keep_their_connections(gateway):
    choose = random.Random(1).choice
    bob = await gateway.accept("bob", user_name="bob")
    limit, connected, refused, ended = None, {}, 0, 0
    for _ in range(120):
        step, name = choose(["connect"] * 4 + ["leave", "limit"]), choose("abcde")
        if step == "limit":
            limit = choose([None, 1, 2, 3])
            await gateway.limit(connections=limit)
            while limit and len(connected) > limit:
                assert await gateway.farewell(connected.popitem()[1]) == ReasonCode.QUOTA_EXCEEDED
                ended += 1
        elif step == "leave":
            if name in connected:
                connected.pop(name).connection_lost(None)
        elif limit is None or name in connected or len(connected) < limit:
            connected[name] = await gateway.accept(name, user_name="ann")
        else:
            assert await gateway.code(gateway.connect(name, user_name="ann")) == ReasonCode.QUOTA_EXCEEDED
            assert await gateway.code(gateway.connect("bob", V3_1_1, user_name="ann")) == 3
            refused += 1
        assert {socket for socket in gateway.sockets if gateway.state(socket) is State.CONNECTED} == {
            bob,
            *connected.values(),
        }
    assert min(refused, ended) > 0


async def test_own_limits_replace_those_of_the_gateway_on_open_connections(gateway):
    settings = {"incoming_rate_enabled": True, "incoming_rate_config": "2:36000"}
    settings |= {"total_rate_enabled": True, "total_rate_config": "20:360000"}
    gateway.accepted = open_rates(GatewayConfig(node="gw1", kafka="none", **settings)).accepted

    def publishes(connection):
        return sum(take(connection.incoming, asyncio.get_running_loop().time()) for _ in range(50))

    first = await gateway.accept("a", user_name="ann")
    await gateway.limit(publish_rate="5:36000", subscriptions=7)
    assert (publishes(first), first.max_subscriptions) == (5, 7)
    again, other = await gateway.accept("a", user_name="ann"), await gateway.accept("b", user_name="ann")
    assert (publishes(again), publishes(other), other.max_subscriptions) == (0, 5, 7)
    await gateway.limit()
    assert (publishes(again), again.max_subscriptions) == (2, None)
    await gateway.limit(publish_rate="100:1")
    assert publishes(again) == 20 - 12
