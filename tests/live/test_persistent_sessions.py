"""Persistent sessions across gateways."""

import re

import pytest

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Connect, Disconnect, PubAck, PubComp, Publish, PubRec, PubRel, Unsubscribe
from edge.mqtt.properties import Properties
from tests.live.conftest import Connecting
from tests.live.device import V3_1_1, V5, device, numbered, publish_all, subscribe_and_leave
from tests.live.peers import eventually
from tests.live.raw import raw_connection
from tests.topic_records import values_of

pytestmark = pytest.mark.integration


@pytest.mark.mqtt(
    v3="3.1.2-4 3.1.2-5 3.1.3-2 4.1.0-1 4.5.0-1 4.6.0-5 4.6.0-6",
    v5="3.1.2-5 3.1.2-23 3.1.3-2 4.5.0-1 4.6.0-5 4.6.0-6",
)
@pytest.mark.parametrize("version", [V3_1_1, V5])
@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.also_real
async def test_queued_messages_are_delivered_on_reconnect(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    client_id: str,
    version: int,
    qos: int,
) -> None:
    publisher = await connect(gw1)
    async with device(gw2, client_id, version) as here:
        assert not here.session_present
        await here.subscribe(topic)
        await publish_all(publisher, topic, numbered("live", 20), qos)
        assert await here.take(20) == numbered("live", 20)
        await here.leave()
    await publish_all(publisher, topic, numbered("away", 30), qos)
    async with device(gw1, client_id, version) as here:
        assert here.session_present
        assert await here.take(30) == numbered("away", 30)
        await publish_all(publisher, topic, numbered("back", 5), qos)
        assert await here.take(5) == numbered("back", 5)


@pytest.mark.mqtt(v3="3.1.2-6 3.2.2-1 3.2.2-2 3.2.2-3")
async def test_a_clean_session_discards_the_persistent_one(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    present = []
    async with device(gw1, client_id) as here:
        present.append(here.session_present)
        await here.subscribe(topic, 1)
        await publish_all(publisher, topic, numbered("live", 40))
        await here.take(40)
        await here.leave()
    await publish_all(publisher, topic, numbered("lost", 3))
    async with device(gw2, client_id, clean_start=True) as here:
        present.append(here.session_present)
        await here.leave()
    async with device(gw1, client_id) as here:
        present.append(here.session_present)
        await here.subscribe(topic, 1)
        await here.leave()
    await publish_all(publisher, topic, numbered("kept", 5))
    async with device(gw2, client_id) as here:
        present.append(here.session_present)
        assert await here.take(5) == numbered("kept", 5)
    assert present == [False, False, False, True]


@pytest.mark.mqtt(v3="3.3.1-1 4.4.0-1 4.6.0-1")
@pytest.mark.also_real
async def test_qos_flows_resume_after_a_lost_connection(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    async with device(gw1, client_id) as here:
        await here.subscribe(topic)
        await publisher.publish(topic, "a", 1)
        await publisher.publish(topic, "b", 2)
        a, b = await here.next(), await here.next()
        await publisher.publish(topic, "c", 2)
        c = await here.next()
        here.raw.send(PubRec(c.packet_id))
        assert await here.next() == PubRel(c.packet_id)
    for address in (gw2, gw1):  # the same packets on whichever gateway it reconnects to
        async with device(address, client_id) as here:
            packets = [await here.next() for _ in range(3)]
            assert packets[0] == PubRel(c.packet_id)
            assert packets[1:] == [
                Publish(topic, b"a", 1, dup=True, packet_id=a.packet_id),
                Publish(topic, b"b", 2, dup=True, packet_id=b.packet_id),
            ]


@pytest.mark.parametrize("version", [V3_1_1, V5])
@pytest.mark.parametrize(
    ("qos", "wrong"),
    [(2, PubAck), (1, PubRec), (2, PubComp)],
    ids=lambda value: getattr(value, "__name__", value),
)
async def test_a_wrong_acknowledgement_does_not_complete_the_flow(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    client_id: str,
    version: int,
    qos: int,
    wrong: type[PubAck] | type[PubRec] | type[PubComp],
) -> None:
    """The connection is closed, with 0x82 in MQTT 5, and the message comes again; the right one ends it."""
    publisher = await connect(gw1)
    async with device(gw1, client_id, version) as here:
        await here.subscribe(topic, qos)
        await publisher.publish(topic, "unfinished", qos)
        sent = await here.next()
        here.raw.send(wrong(sent.packet_id))
        farewell = (await here.raw.until_end()).hex()
        assert re.fullmatch("e0..82.*" if version == V5 else "", farewell)
    again = Publish(topic, b"unfinished", qos, dup=True, packet_id=sent.packet_id)
    async with device(gw2, client_id, version) as here:
        assert await here.next() == again
    async with device(gw2, client_id, version) as here:
        assert await here.take(1) == ["unfinished"]
        await here.leave()
    async with device(gw1, client_id, version) as here:
        await publisher.publish(topic, "next", qos)
        assert await here.take(1) == ["next"]


@pytest.mark.mqtt(v3="4.3.3-2")
async def test_a_qos_2_publish_resent_after_reconnect_is_delivered_once(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:  # I5
    watcher = await connect(gw1)
    await watcher.subscribe(topic)
    publish = Publish(topic, b"once", 2, packet_id=7)
    async with device(gw1, client_id) as here:
        here.raw.send(publish)
        assert await here.next() == PubRec(7)
    async with device(gw2, client_id) as here:
        assert here.session_present
        here.raw.send(Publish(topic, b"once", 2, dup=True, packet_id=7))
        assert await here.next() == PubRec(7)
        here.raw.send(PubRel(7))
        assert await here.next() == PubComp(7)
        here.raw.send(Publish(topic, b"twice", 2, packet_id=7))  # the id is free again
        assert await here.next() == PubRec(7)
    assert await watcher.payloads(2) == ["once", "twice"]


@pytest.mark.mqtt(v5="3.1.2-25 3.3.2-5")
async def test_oversized_and_expired_messages_do_not_block_the_queue(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    await subscribe_and_leave(gw1, client_id, topic, version=V5)
    await publisher.publish(topic, "x" * 1024)
    await publisher.publish(topic, "late", properties=Properties(message_expiry_interval=0))
    await publisher.publish(topic, "small")
    async with device(gw2, client_id, V5, maximum_packet_size=200) as here:
        assert await here.take(1) == ["small"]


@pytest.mark.mqtt(v5="4.1.0-2")
@pytest.mark.also_real
async def test_the_session_expires(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    await subscribe_and_leave(gw1, client_id, topic, 1, version=V5, session_expiry_interval=60)
    async with device(gw2, client_id, V5, session_expiry_interval=1) as here:
        assert here.session_present
        await here.leave()
    session = stack.kafka, stack.topics.sessions, client_id.encode()
    await eventually(lambda: values_of(*session)[-1:] == [None], "the session is gone")
    await publisher.publish(topic, "for nobody")
    async with device(gw1, client_id, V5) as here:
        assert not here.session_present
        await here.subscribe(topic, 1)
        await publisher.publish(topic, "again")
        assert await here.take(1) == ["again"]


async def test_receive_maximum_of_the_new_connection(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    async with device(gw1, client_id, V5, receive_maximum=2) as here:
        await here.subscribe(topic, 1)
        await publish_all(publisher, topic, numbered("m", 4))
        first, second = await here.next(), await here.next()
    async with device(gw2, client_id, V5, receive_maximum=1) as here:
        again = await here.next()
        assert (again.packet_id, again.dup) == (first.packet_id, True)
        assert await here.raw.until_pong() == b""
        here.raw.send(PubAck(again.packet_id))
        again = await here.next()
        assert (again.packet_id, again.dup) == (second.packet_id, True)
        here.raw.send(PubAck(again.packet_id))
        third = await here.next()
        assert (third.payload, third.dup) == (b"m 2", False)


@pytest.mark.parametrize("kind", ["device", "app"])
async def test_a_resend_keeps_its_qos_if_a_connection_without_deliveries_has_unsubscribed(
    connect, gw1, gw2, topic, unique, kind
):
    name = unique(kind)
    async with device(gw1, name) as first:
        await first.subscribe(topic, 1)
        await (await connect(gw2)).publish(topic, "open", 2)
        begun = await first.next()
        await first.leave()
    async with raw_connection(gw2) as hasty:
        for packet in Connect(name, clean_start=False), Unsubscribe(1, (topic,)), Disconnect():
            hasty.send(packet)
        await hasty.until_end()
    async with device(gw1, name) as last:
        assert await last.next() == Publish(topic, b"open", 1, dup=True, packet_id=begun.packet_id)
