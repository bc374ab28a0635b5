"""Inspecting and managing the clients of two gateways on one Kafka."""

import asyncio
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import TYPE_CHECKING

import pytest

from admin.clients.administered import AdministeredClients, open_clients
from admin.clients.errors import ConflictError, NotFoundError
from admin.clients.follower import UP
from admin.stack.gateway import MqttAddress
from edge.mqtt.properties import Properties
from sluicemq.contracts import typed_json
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.router_record import KEY, POSITIONS, PositionRecord
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.session_record import OFFLINE, SessionRecord
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.writing import Writer
from tests.live.peers import V5, Peer, within

if TYPE_CHECKING:
    from tests.nodes import Cluster, Starting

pytestmark = [pytest.mark.integration, pytest.mark.simulated, pytest.mark.timeout(400)]

TIMEOUT = 120.0


@pytest.fixture
async def administered(cluster: Cluster) -> AsyncIterator[AdministeredClients]:
    """The cluster as the administration sees it, from before its gateways start."""
    opened = open_clients(cluster.kafka, cluster.topics.prefix, None)
    yield opened
    await asyncio.to_thread(opened.close)


async def connect(address: MqttAddress, client_id: str) -> Peer:
    """Connect with a session that outlives the connection."""
    lasting = Properties(session_expiry_interval=3600)
    return await Peer.connect(
        address, V5, client_id, clean_start=False, keep_alive=77, user_name="ann", properties=lasting
    )


def mark_as_routed(cluster: Cluster) -> None:
    """No router runs here, and a persistent session's SUBACK waits until its retained values are routed."""
    ends = Offsets(cluster.kafka, committed=False).ends(cluster.topics.publishes)
    position = PositionRecord(1, {str(partition): end for partition, end in ends.items()})
    Writer(cluster.kafka).write(cluster.topics.router, KEY, typed_json.dump(position), partition=POSITIONS)


class Operator:
    """Works on the cluster from a thread, as the API does."""

    def __init__(self, cluster: AdministeredClients) -> None:
        self.cluster = cluster

    async def do[T](self, what: Callable[..., T], *args: object) -> T:
        return await asyncio.to_thread(what, *args)

    async def sees(self, client_id: str, predicate: Callable[[SessionRecord], bool]) -> SessionRecord:
        """Wait until a session meets a condition."""
        view = self.cluster.view

        def is_there() -> bool:
            found = view.sessions.get(client_id)
            return found is not None and predicate(found)

        assert await self.do(view.follower.wait_for, is_there, TIMEOUT)
        session = view.sessions.get(client_id)
        assert session is not None
        return session

    def subscriptions(self, client_id: str) -> list[tuple[str, int, str, str]]:
        with self.cluster.view.reading() as view:
            found = view.subscriptions.of_client(client_id)
        return [(record.subscribed_filter, record.qos, record.kind, record.node) for record in found]


@pytest.mark.parametrize("role", ["combined", "edge"])
@pytest.mark.long_repeats
async def test_a_session_is_administered_from_connect_to_removal(
    administered: AdministeredClients,
    cluster: Cluster,
    start: Starting,
    unique: Callable[[str], str],
    role: str,
) -> None:
    route = partial(mark_as_routed, cluster)
    if role == "edge":
        await start("co1", role="coordinator")
    (_, first), (_, other) = await start("gw1", role=role), await start("gw2", role=role)
    operator, cluster, name = Operator(administered), administered, unique("dev/ü")
    assert await operator.do(
        cluster.view.follower.wait_for, lambda: cluster.view.follower.status().state == UP, TIMEOUT
    )

    # the session is visible
    visitor = await connect(first, name)
    seen = await operator.sees(name, lambda session: session.node == "gw1")
    assert (seen.user_name, seen.address, seen.keep_alive, seen.clean_start) == (
        "ann",
        "127.0.0.1",
        77,
        False,
    )

    # subscribing it delivers the retained message
    await operator.do(cluster.publisher.publish, PublishRecord("r/1", b"kept", qos=1, retain=True))
    await operator.do(route)
    await operator.do(cluster.subscribe, name, Subscription("r/+", 1, subscription_id=5))
    [got] = await visitor.take()
    assert (got.topic, got.payload, got.retain) == ("r/1", b"kept", True)
    assert got.properties.subscription_identifiers == (5,)
    assert operator.subscriptions(name) == [("r/+", 1, "device", "gw1")]
    changed = await operator.do(cluster.subscribe, name, Subscription("r/+", 2, True, True, 2))
    assert (changed.qos, changed.no_local, changed.retain_as_published) == (2, True, True)

    # it can still be subscribed while offline
    await operator.do(cluster.disconnect, name)
    assert await within(visitor.client.ended) == 0x98
    await operator.sees(name, lambda session: session.state == OFFLINE)
    with pytest.raises(ConflictError):
        await operator.do(cluster.disconnect, name)
    await operator.do(cluster.subscribe, name, Subscription("away/#", 1))
    assert ("away/#", 1, "device", "gw1") in operator.subscriptions(name)

    # it reconnects to the other gateway with all its subscriptions
    visitor = await connect(other, name)
    assert visitor.client.connected.result().session_present
    await operator.sees(name, lambda session: session.node == "gw2")
    await operator.do(cluster.unsubscribe, name, "r/+")
    with pytest.raises(NotFoundError):
        await operator.do(cluster.unsubscribe, name, "r/+")
    assert await operator.do(
        cluster.view.follower.wait_for,
        lambda: operator.subscriptions(name) == [("away/#", 1, "device", "gw2")],
        TIMEOUT,
    )

    # the session is removed
    await operator.do(cluster.clear, name)
    assert await within(visitor.client.ended) == 0x98
    assert await operator.do(
        cluster.view.follower.wait_for, lambda: not cluster.view.subscriptions.count(name), TIMEOUT
    )
    with pytest.raises(NotFoundError):
        await operator.do(cluster.clear, name)
    visitor = await connect(first, name)
    assert not visitor.client.connected.result().session_present

    # so is the retained message
    held = cluster.view.retained.get("r/1")
    assert held is not None
    assert (await operator.do(cluster.payloads.read, "r/1", held.place)).payload == b"kept"
    assert held.node in (("co1",) if role == "edge" else ("gw1", "gw2"))
    await operator.do(cluster.delete_retained, "r/1")
    assert cluster.view.retained.get("r/1") is None
    with pytest.raises(NotFoundError):
        await operator.do(cluster.delete_retained, "r/1")
    await visitor.client.disconnect()
