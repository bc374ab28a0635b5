"""Subscription options across gateways."""

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.protocol import ProtocolVersion
from tests.live.conftest import Connecting
from tests.live.peers import V3_1_1, V5, sibling
from tests.live.raw import drain_uplink

pytestmark = pytest.mark.integration


@pytest.mark.mqtt(v3="4.7.2-1", v5="4.7.2-1")
@pytest.mark.also_real
async def test_leading_wildcards_and_dollar_topics(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """`#`, `+/x` and `+/#`, shared or not, do not match `$app/x`; a client with `#` and `$app/#` gets it once."""
    root, publisher = f"$app-{topic.split('/')[0]}", await connect(gw1)
    name, fence = f"{root}/x", sibling(f"{root}/x", f"{topic}/fence")
    wildcards = [await connect(gw2) for _ in range(3)]
    for peer, filter in zip(wildcards, ("#", "+/x", "+/#"), strict=True):
        await peer.subscribe(filter, fence, qos=1)
    group = f"$share/{topic.partition('/')[0]}"
    for filter in (f"{group}/#", f"{group}/+/x/+"):  # the fence must take the group's delivery path
        wildcards.append(await connect(gw2))
        await wildcards[-1].subscribe(filter, qos=1)
    dollar, both = await connect(gw2), await connect(gw2)
    await dollar.subscribe(f"{root}/#", qos=1)
    await both.subscribe("#", f"{root}/#", fence, qos=1)
    await publisher.publish(name, "dollar")
    await publisher.publish(fence, "fence")
    assert await dollar.payloads() == ["dollar"]
    for peer, expected in [(wildcard, 0) for wildcard in wildcards] + [(both, 1)]:
        came = await peer.take_before(fence)  # others publish meanwhile, and # gets it all
        assert sum(message.topic == name for message in came) == expected


@pytest.mark.mqtt(v3="3.8.4-5 3.8.4-6", v5="3.8.4-7 3.8.4-8")
@pytest.mark.parametrize("published", [0, 1, 2])
@pytest.mark.parametrize("granted", [0, 1, 2])
async def test_effective_qos(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, published: int, granted: int
) -> None:
    """Delivery uses the lower of the published and the granted QoS."""
    subscriber, publisher = await connect(gw2), await connect(gw1)
    await subscriber.subscribe(topic, qos=granted)
    await publisher.publish(topic, "x", published)
    [message] = await subscriber.take()
    assert message.qos == min(published, granted)


@pytest.mark.mqtt(v3="3.8.4-3", v5="3.8.4-3")
async def test_resubscribing_replaces_the_subscription(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """[MQTT-3.8.4-3]: it replaces the one before, and makes no second copy."""
    subscriber, publisher = await connect(gw2), await connect(gw1)
    for qos in (0, 2, 1):
        await subscriber.subscribe(topic, qos=qos)
        await publisher.publish(topic, str(qos), 2)
        [message] = await subscriber.take()
        assert (message.payload, message.qos) == (b"%d" % qos, qos)
    assert subscriber.inbox == []


@pytest.mark.mqtt(v5="3.8.3-3")
@pytest.mark.parametrize("on_the_same_gateway", [True, False])
async def test_no_local(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, on_the_same_gateway: bool
) -> None:
    """[MQTT-3.8.3-3]: what the client published itself does not come back; by client id, wherever it is."""
    peer, other = await connect(gw1), await connect(gw1 if on_the_same_gateway else gw2)
    await peer.subscribe(topic, qos=1, no_local=True)
    await other.subscribe(topic, qos=1)
    await peer.publish(topic, "own")
    await drain_uplink(gw1)
    await other.publish(topic, "other's")
    assert await peer.payloads() == ["other's"]
    assert await other.payloads(2) == ["own", "other's"]


@pytest.mark.mqtt(
    v3="3.8.4-4 3.10.4-1 3.10.4-2 3.10.4-5 3.10.4-6", v5="3.8.4-5 3.10.4-1 3.10.4-2 3.10.4-5 3.10.4-6"
)
@pytest.mark.parametrize(("version", "codes"), [(V5, (0x00, 0x11)), (V3_1_1, ())])
async def test_unsubscribe(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    version: ProtocolVersion,
    codes: tuple[int, ...],
) -> None:
    """UNSUBSCRIBE compares filters literally, and reports those that were not subscribed."""
    subscriber, publisher = await connect(gw2, version), await connect(gw1)
    wildcard = f"{topic}/+"
    await subscriber.subscribe(topic, wildcard, qos=1)
    await publisher.publish(topic, "before")
    assert await subscriber.payloads() == ["before"]
    assert await subscriber.unsubscribe(topic, "nope") == codes
    assert await subscriber.unsubscribe(f"{topic}/b") == codes[1:]
    await publisher.publish(topic, "after")
    await publisher.publish(sibling(topic, f"{topic}/b"), "still matched")
    assert await subscriber.payloads() == ["still matched"]
