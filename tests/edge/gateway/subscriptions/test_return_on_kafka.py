"""A client reconnects to another gateway: from its CONNACK on, publishes are routed there."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from confluent_kafka import Producer

from admin.node.combined import Gateway
from edge.mqtt.properties import Properties
from edge.mqtt.states import State
from sluicemq.contracts import subscription_record
from sluicemq.contracts.kafka_topics import subscription_partition
from sluicemq.contracts.subscription_record import DEVICE_KIND, NODE_KIND
from sluicemq.kafka_io.records import record_headers
from tests.coordinator.publishing.test_batch_publisher import records
from tests.edge.gateway.subscriptions.test_auto_subscribe_on_kafka import SubscriptionLog
from tests.live.peers import V5, Peer, eventually, within
from tests.nodes import Cluster, Starting

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

PERSISTENT = Properties(session_expiry_interval=600)


def hold_back(gateway: Gateway, topic: str) -> list[Callable[[], None]]:
    """Have a gateway's records for one Kafka topic wait in a list until they are called."""
    held: list[Callable[[], None]] = []
    append = gateway.coordinator.context.appender.enqueue

    def hold(name: str, *args: Any) -> None:
        if name == topic:
            held.append(lambda: append(name, *args))
        else:
            append(name, *args)

    gateway.coordinator.context.appender.enqueue = hold
    return held


def write(cluster: Cluster, record: subscription_record.SubscriptionRecord) -> None:
    """Append a record to the subscription log, as another node would."""
    producer = Producer({"bootstrap.servers": cluster.kafka})
    key, value = (
        subscription_record.encode_key(record.client_id, record.filter),
        subscription_record.encode_value(record),
    )
    producer.produce(cluster.topics.subscriptions, value, key, subscription_partition(record.filter, 2))
    assert producer.flush(60) == 0


def routes_of_last_publish(cluster: Cluster) -> bytes:
    """The pending routes that the publisher's gateway attached; no router runs here."""
    *_, last = (record for record in records(cluster, cluster.topics.publishes) if record.key() == b"a/b")
    return dict(record_headers(last)).get("routes") or b""


@pytest.mark.parametrize("kind", [DEVICE_KIND, NODE_KIND])
async def test_qos_0_right_after_connack_is_routed_to_the_new_gateway(
    cluster: Cluster, start: Starting, kind: str
) -> None:
    """Whether the session persists or ends with this connection."""
    _, gw2 = await start("gw2")
    gateway, gw1 = await start("gw1")
    away = await Peer.connect(gw2, V5, "c", properties=PERSISTENT)
    await away.subscribe("a/b", qos=0)
    away.client.drop()
    await asyncio.wait([away.client.ended])
    held = hold_back(gateway, cluster.topics.subscriptions)
    properties = PERSISTENT if kind == DEVICE_KIND else Properties()
    coming = asyncio.ensure_future(Peer.connect(gw1, V5, "c", clean_start=False, properties=properties))
    await eventually(lambda: bool(held), "gw1 writes that the client is there")
    [back] = gateway.edge.connections
    assert back.core.state is State.AWAITING_ACCEPT
    assert not coming.done()
    for append in held:
        append()
    peer = await within(coming)
    await peer.publish("a/b", "x", 0)
    await peer.publish("fence", "", 1)
    assert b'"gw1"' in routes_of_last_publish(cluster)
    peer.client.drop()


@pytest.mark.parametrize("role", ["combined", "edge"])
async def test_a_return_writes_only_the_record_that_differs(
    cluster: Cluster, start: Starting, role: str
) -> None:
    """As after a grant that was never used: the owner has the client here, and the log elsewhere."""
    if role == "edge":
        await start("gw2")
    gateway, gw1 = await start("gw1", role=role)
    peer = await Peer.connect(gw1, V5, "c", properties=PERSISTENT)
    for filter in ("kept", "t"):
        await peer.subscribe(filter, qos=1)
    peer.client.drop()
    await eventually(lambda: not gateway.edge.connections, "its connection has ended")
    log = SubscriptionLog(cluster)
    await eventually(lambda: log.look("c", "t")[1] == 1, "the log is read")
    here, _ = log.look("c", "t")
    write(cluster, replace(here, node="gw2"))
    peer = await Peer.connect(gw1, V5, "c", clean_start=False, properties=PERSISTENT)
    await eventually(lambda: log.look("c", "t") == (here, 3), "the record names this node again")
    for filter in ("kept", "t"):
        await peer.subscribe(filter, qos=1)
    assert [log.look("c", filter)[1] for filter in ("kept", "t")] == [1, 3]
    peer.client.drop()


@pytest.mark.parametrize("role", ["combined", "edge"])
async def test_a_gateway_rewrites_a_stale_location_of_its_client(
    cluster: Cluster, start: Starting, role: str
) -> None:
    """A gateway that resumes after a stall may write the client's previous location."""
    if role == "edge":
        await start("gw2")
    _, gw1 = await start("gw1", role=role)
    peer = await Peer.connect(gw1, V5, "c", properties=PERSISTENT)
    await peer.subscribe("t", qos=0)
    log = SubscriptionLog(cluster)
    here, count = log.look("c", "t")
    assert here is not None
    assert (here.node, count) == ("gw1", 1)
    write(cluster, replace(here, node="gw2"))
    await eventually(lambda: log.look("c", "t") == (here, 3), "it says so")
    peer.client.drop()
