"""Shared subscriptions across gateways (MQTT 5, section 4.8.2)."""

import asyncio
from collections.abc import Callable

import pytest

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Connect, Disconnect, Subscribe, Subscription
from edge.mqtt.properties import Properties
from edge.mqtt.writing import write_packet
from tests.edge.mqtt.test_reading import read_all
from tests.live.conftest import Connecting
from tests.live.device import publish_all
from tests.live.peers import V3_1_1, V5, Peer
from tests.live.raw import drain_uplink, raw_connection

pytestmark = pytest.mark.integration

PERSISTENT = Properties(session_expiry_interval=3600)


async def taken(members: list[Peer], count: int) -> list[list[str]]:
    """Wait for `count` messages in total, then remove and return each member's payloads."""
    async with asyncio.timeout(60):
        while sum(len(member.inbox) for member in members) < count:
            waits = [asyncio.create_task(member.wait_for(len(member.inbox) + 1)) for member in members]
            try:
                await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            finally:
                for wait in waits:
                    wait.cancel()
    return [
        [message.payload.decode() for message in await member.take(len(member.inbox))] for member in members
    ]


async def publish_numbers(publisher: Peer, topic: str, begin: int, end: int) -> list[str]:
    """Publish a range of numbers, and return the payloads."""
    payloads = [str(number) for number in range(begin, end)]
    await publish_all(publisher, topic, payloads)
    return payloads


def together(got: list[list[str]]) -> list[str]:
    return sorted((payload for messages in got for payload in messages), key=int)


@pytest.mark.parametrize("qos", range(3))
@pytest.mark.also_real
async def test_clean_session_members_share_messages(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, group: str, qos: int
) -> None:
    members = [await connect(gw1), await connect(gw2, V3_1_1), await connect(gw2)]
    for member in members:
        await member.subscribe(group, qos=qos)
    other: Peer = await connect(gw1)
    await other.subscribe(topic, f"$share/others/{topic}", qos=1)
    publisher: Peer = await connect(gw2)
    sent = [str(number) for number in range(60)]
    for payload in sent:
        await publisher.publish(topic, payload, qos)
    got = await taken(members, 60)
    assert together(got) == sent
    assert all(got)
    assert all(messages == sorted(messages, key=int) for messages in got)
    # This client gets every message twice: through another group, and through an ordinary subscription.
    assert sorted(await other.payloads(120), key=int) == sorted(sent * 2, key=int)


@pytest.mark.also_real
async def test_messages_are_queued_while_all_members_are_offline(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    group: str,
    unique: Callable[[str], str],
) -> None:
    """With members on two gateways."""
    publisher: Peer = await connect(gw2)
    a_id, b_id = unique("a"), unique("b")

    async def member(at: MqttAddress, client_id: str) -> Peer:
        peer: Peer = await connect(at, client_id=client_id, clean_start=False, properties=PERSISTENT)
        return peer

    a, b = await member(gw1, a_id), await member(gw2, b_id)
    await a.subscribe(group)
    await b.subscribe(group)
    sent = await publish_numbers(publisher, topic, 0, 100)
    assert together(await taken([a, b], 100)) == sent
    await a.client.disconnect()
    await drain_uplink(gw1)
    alone = await publish_numbers(publisher, topic, 100, 200)
    assert await b.payloads(100) == alone
    await b.client.disconnect()
    await drain_uplink(gw2)
    parked = await publish_numbers(publisher, topic, 200, 250)
    b = await member(gw1, b_id)
    assert await b.payloads(50) == parked
    await b.client.disconnect()
    b = await member(gw2, b_id)
    live = await publish_numbers(publisher, topic, 250, 255)
    assert await b.payloads(5) == live


@pytest.mark.mqtt(v5="3.8.3-4")
@pytest.mark.parametrize("filter", ["$share/workers/x", "$queue/x"])
async def test_no_local_on_a_share_is_an_error(gw1: MqttAddress, filter: str) -> None:
    """[MQTT-3.8.3-4]."""
    async with raw_connection(gw1, V5) as raw:
        assert b"\x2a\x00" not in raw.connack  # Shared Subscription Available
        raw.send(Subscribe(1, (Subscription(filter, 1, no_local=True),)))
        [packet] = read_all([await raw.packet()], V5)
        assert isinstance(packet, Disconnect)
        assert packet.reason_code == 0x82


@pytest.mark.mqtt(v5="3.1.3-8 3.1.4-2")
async def test_a_group_name_is_rejected_as_client_id(gw1: MqttAddress, group: str) -> None:
    """That id is reserved for the queue of a group whose members are all offline."""
    async with raw_connection(gw1) as raw:
        raw.send(write_packet(Connect(group, V5), V5))
        assert (await raw.packet())[3] == 0x85


async def test_queue_prefix_is_a_share_group(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, unique: Callable[[str], str]
) -> None:
    """`$queue/<filter>` is `$share/$queue/<filter>`, also for an offline client."""
    persistent = {"client_id": unique("q"), "clean_start": False, "properties": PERSISTENT}
    first, other, publisher = await connect(gw1, V3_1_1), await connect(gw2, **persistent), await connect(gw2)
    await first.subscribe(f"$queue/{topic}", qos=1)
    await other.subscribe(f"$share/$queue/{topic}", qos=1)

    sent = await publish_numbers(publisher, topic, 0, 20)
    got = await taken([first, other], 20)
    assert together(got) == sent
    assert [len(payloads) for payloads in got] == [10, 10]
    await first.unsubscribe(f"$queue/{topic}")
    alone = await publish_numbers(publisher, topic, 20, 30)
    assert await other.payloads(10) == alone
    await other.client.disconnect()
    await drain_uplink(gw2)
    away = await publish_numbers(publisher, topic, 30, 40)
    other = await connect(gw1, **persistent)
    assert await other.payloads(10) == away
    assert await other.unsubscribe(f"$queue/{topic}") == (0,)
    assert first.inbox == []
