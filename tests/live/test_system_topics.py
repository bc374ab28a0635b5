"""$SYS topics across gateways: wildcard matching, client events and publish restrictions."""

import asyncio
import json
from collections.abc import Callable

import pytest
from confluent_kafka import Consumer, TopicPartition

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from edge.client import ConnectionLostError
from edge.mqtt.packets import Will
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts import historical_record
from sluicemq.contracts.historical_record import HistoricalRecord
from sluicemq.contracts.kafka_topics import KafkaTopics
from tests.live.conftest import Connecting
from tests.live.peers import V3_1_1, V5, sibling

pytestmark = pytest.mark.integration


async def test_leading_wildcards_never_match_what_the_broker_publishes(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, unique: Callable[[str], str]
) -> None:
    """[MQTT-4.7.2-1]: `#`, `+/x`, `+/#`, shared `#` get nothing; `#` beside `$SYS/#` gets each message once."""
    name = unique("visitor")
    told = f"$SYS/brokers/{gw1.node}/clients/{name}/connected"
    fence = sibling(told, f"{topic}/fence")
    wildcards = [await connect(gw2) for _ in range(4)]
    filters = ("#", "+/brokers", "+/#", f"$share/{unique('g')}/#")
    for peer, filter in zip(wildcards, filters, strict=True):
        await peer.subscribe(filter, fence, qos=1)
    both, single = await connect(gw2), await connect(gw2)
    await both.subscribe("#", "$SYS/#", fence, qos=1)
    await single.subscribe("$SYS/brokers/+/clients/+/connected", fence, qos=1)
    await connect(gw1, client_id=name)
    publisher = await connect(gw1)
    await single.take_before(told)  # A gateway publishes client events in batches, after a short delay.
    await publisher.publish(fence, "fence")
    for peer in wildcards:
        assert not any(message.topic.startswith("$") for message in await peer.take_before(fence))
    assert sum(message.topic == told for message in await both.take_before(fence)) == 1
    assert not any(message.topic == told for message in await single.take_before(fence))


@pytest.mark.also_real
async def test_connect_and_disconnect_events(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, unique: Callable[[str], str]
) -> None:
    """A takeover across gateways is reported by the gateway that lost the client."""
    watcher, name = await connect(gw2), unique("visitor")
    await watcher.subscribe(f"$SYS/brokers/+/clients/{name}/+", qos=1)
    await connect(gw1, V3_1_1, name, user_name="ann", keep_alive=33)
    [here] = await watcher.take()
    said = json.loads(here.payload)
    assert here.topic == f"$SYS/brokers/{gw1.node}/clients/{name}/connected"
    assert (said["clientid"], said["username"], said["ipaddress"]) == (name, "ann", "127.0.0.1")
    assert (said["proto_ver"], said["keepalive"], said["clean_start"]) == (4, 33, True)
    assert not here.retain
    await connect(gw2, V5, name)
    gone, there = sorted(await watcher.take(2), key=lambda message: message.topic.endswith("/connected"))
    assert gone.topic == f"$SYS/brokers/{gw1.node}/clients/{name}/disconnected"
    assert json.loads(gone.payload)["reason"] == "takenover"
    assert json.loads(gone.payload)["connected_at"] == said["connected_at"]
    assert there.topic == f"$SYS/brokers/{gw2.node}/clients/{name}/connected"


async def test_sys_values_are_visible_across_gateways(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress
) -> None:
    watcher = await connect(gw2)
    here = f"$SYS/brokers/{gw1.node}"
    wanted = {"$SYS/brokers", f"{here}/version", f"{here}/uptime", f"{here}/metrics/messages/received"}
    await watcher.subscribe(*wanted, qos=1)
    values: dict[str, str] = {}
    nodes = sorted(address.node for address in stack.mqtt)
    # The retained list may date from a time when other nodes ran.
    while values.keys() != wanted or len(values["$SYS/brokers"].split(",")) != len(nodes):
        values |= {message.topic: message.payload.decode() for message in await watcher.take()}
    assert values["$SYS/brokers"] == ",".join(nodes)
    assert int(values[f"{here}/uptime"]) >= 0
    late, everything = await connect(gw2), await connect(gw2)
    await everything.subscribe("#", "+/#", qos=1)
    await late.subscribe(f"{here}/#", qos=1)
    assert any(message.retain for message in await late.take(20))
    assert not any(message.topic.startswith("$") for message in everything.inbox)  # [MQTT-4.7.2-1], retained


@pytest.mark.parametrize("version", [V5, V3_1_1])
async def test_clients_cannot_publish_to_sys_topics(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, version: ProtocolVersion
) -> None:
    """The restriction also applies to wills."""
    forged = f"$SYS/forged/{topic}"
    fence = sibling(forged, f"{topic}/fence")
    watcher, forger = await connect(gw2), await connect(gw1, version)
    await watcher.subscribe("$SYS/forged/#", fence, qos=2)
    if version is V5:
        for qos in range(3):
            assert await forger.publish(forged, "x", qos) == (ReasonCode.NOT_AUTHORIZED if qos else 0)
    else:
        with pytest.raises(ConnectionLostError):
            await forger.publish(forged, "x")
        forger = await connect(gw1, version)
    with pytest.raises(ConnectionLostError):
        await connect(gw1, version, will=Will(forged, b"will", 1))
    await forger.publish(fence, "fence")
    assert [message.topic for message in await watcher.take()] == [fence]


@pytest.mark.timeout(120)
async def test_each_gateway_writes_its_counters(
    connect: Connecting, stack: Stack, gw1: MqttAddress, topic: str
) -> None:
    """`tbmq.sys.historical.data` reflects the latest counters."""
    publisher = await connect(gw1)
    await publisher.publish(topic, "x", qos=1)
    consumer = Consumer(
        {
            "bootstrap.servers": stack.kafka,
            "group.id": "history",
            "auto.offset.reset": "earliest",
            "log_level": 2,
        }
    )
    consumer.assign([TopicPartition(KafkaTopics().historical, 0, 0)])
    seen: dict[str, HistoricalRecord] = {}
    # The publisher stays, so sooner or later a record has all three.
    wanted = ("connections_now", "publishes", "durable")
    nodes = {address.node for address in stack.mqtt}
    while not nodes <= seen.keys() or not all(seen[gw1.node].counters[name] for name in wanted):
        message = await asyncio.to_thread(consumer.poll, 0.5)
        if message is not None and message.error() is None:
            record = historical_record.decode(message.key(), message.value())
            seen[record.node] = record
    consumer.close()
    assert {node for node in seen if not node.startswith("secured")} == nodes
