"""I1, I5 and I7 while Kafka or a gateway is paused: only stored messages are acknowledged, and each arrives once."""

import asyncio
from dataclasses import replace

import psutil
import pytest

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import PubComp, Publish, PubRec, PubRel
from tests.live.conftest import Connecting
from tests.live.device import device
from tests.live.failures.conftest import SECONDS_TO_COME_BACK
from tests.live.failures.scenarios.traffic import numbers
from tests.live.peers import Peer, within
from tests.live.raw import raw_connection

pytestmark = [pytest.mark.system, pytest.mark.timeout(360, func_only=True)]

MEBIBYTE = 1 << 20


@pytest.mark.usefixtures("loses_a_gateway")
@pytest.mark.also_real
async def test_a_stalled_gateway_disconnects_its_clients_and_duplicates_no_publish(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    """A client continues its QoS 2 exchange elsewhere, while the stalled gateway has yet to read the packet."""
    stale, bystander, watcher = await connect(gw2), await connect(gw2), await connect(gw1)
    await watcher.subscribe(topic, qos=2)
    publish, client_id = Publish(topic, b"once", qos=2, packet_id=7), f"{topic}-publisher"
    async with device(gw2, client_id) as stale_publisher:
        stack.pause("gw2")
        stale_publisher.raw.send(publish)
        moving = asyncio.ensure_future(connect(gw1, client_id=stale.client_id))
        async with device(gw1, client_id) as fresh_publisher:
            fresh_publisher.raw.send(replace(publish, dup=True))
            assert await fresh_publisher.next() == PubRec(7)
            fresh = await within(moving)
            stack.resume("gw2")
            await stale_publisher.raw.until_end()
            fresh_publisher.raw.send(PubRel(7))
            assert await fresh_publisher.next() == PubComp(7)
    # All were declared lost; the client that has not moved can reconnect here.
    await within(stale.client.ended)
    await within(bystander.client.ended)
    again = await connect(gw2, client_id=bystander.client_id)
    await fresh.publish(topic, "fresh")
    await again.publish(topic, "end")
    assert await watcher.payloads_until("end") == ["once", "fresh"]


@pytest.mark.usefixtures("disturbs_kafka")
@pytest.mark.also_real
async def test_publishes_subscribes_and_connects_wait_while_kafka_is_stalled(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    subscriber, publisher, late = await connect(gw2), await connect(gw1), await connect(gw1)
    there = await connect(gw1)
    await subscriber.subscribe(f"{topic}/#")
    await publisher.publish(f"{topic}/before")
    assert (await subscriber.take())[0].topic == f"{topic}/before"
    stack.pause("kafka")
    acknowledged = [
        publisher.client.publish(f"{topic}/{qos}", str(number).encode(), qos)
        for number in range(100)
        for qos in (0, 1, 2)
    ]
    subscribing = asyncio.create_task(late.subscribe(f"{topic}/late"))
    connecting = [asyncio.ensure_future(connect(address)) for address in (gw1, gw2) for _ in range(20)]
    taking_over = asyncio.ensure_future(connect(gw2, client_id=there.client_id))
    await ping_for_a_while(publisher, late, subscriber, there)
    assert not any(future.done() for future in connecting)
    assert not subscribing.done()
    assert not [future for future in acknowledged if future.done()][
        100:
    ]  # QoS 0 alone, which waits for nothing
    assert subscriber.inbox == []
    stack.resume("kafka")
    for peer in await within(asyncio.gather(*connecting, taking_over)):
        await within(peer.client.ping())
    assert await within(there.client.ended) == 0x8E
    assert set(await asyncio.wait_for(asyncio.gather(*acknowledged), SECONDS_TO_COME_BACK)) == {0}
    await asyncio.wait_for(subscribing, SECONDS_TO_COME_BACK)
    came = await subscriber.take(300, SECONDS_TO_COME_BACK)
    for qos in (0, 1, 2):
        assert numbers(came, f"{topic}/{qos}") == list(range(100))
    await publisher.publish(f"{topic}/late", "hello")
    assert await late.payloads(1, SECONDS_TO_COME_BACK) == ["hello"]


@pytest.mark.usefixtures("disturbs_kafka")
async def test_a_publish_before_a_bad_packet_is_answered_however_long_that_takes(stack, connect, gw1, topic):
    bystander = await connect(gw1)
    async with raw_connection(gw1, 4) as raw:
        stack.pause("kafka")
        raw.send(Publish(topic, b"good", qos=1, packet_id=1))
        raw.send(b"\x00\x00")
        await ping_for_a_while(bystander, seconds=25.0)
        stack.resume("kafka")
        assert await raw.until_end() == bytes.fromhex("40020001")


async def ping_for_a_while(*peers: Peer, seconds: float = 8.0) -> None:
    """Check that pings are answered for longer than the gateway's and Kafka's short timeouts."""
    loop = asyncio.get_running_loop()
    end = loop.time() + seconds
    while loop.time() < end:
        for peer in peers:
            await asyncio.wait_for(peer.client.ping(), 5.0)
        await asyncio.sleep(0.1)


@pytest.mark.long
@pytest.mark.usefixtures("disturbs_kafka")
@pytest.mark.only_real("memory")
async def test_a_flood_during_a_kafka_stall_uses_bounded_memory(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str
) -> None:
    gateway = psutil.Process(stack.pid("gw1"))
    subscriber, bystander, keen = await connect(gw2), await connect(gw1), await connect(gw1)
    flooders = [await connect(gw1) for _ in range(4)]
    await subscriber.subscribe(f"{topic}/#")
    before = gateway.memory_info().rss
    stack.pause("kafka")
    waiting = [keen.client.publish(f"{topic}/keen", str(number).encode(), 1) for number in range(500)]
    payload = bytes(16 << 10)
    for flooder in flooders:  # 250 MiB at QoS 0, and 64 MiB of QoS 1 within the window of each
        for number in range(5_000):
            flooder.client.publish(f"{topic}/flood", payload, qos=int(number < 1_000))
    await ping_for_a_while(bystander)
    assert gateway.memory_info().rss - before < 250 * MEBIBYTE
    assert not any(future.done() for future in waiting)
    for flooder in flooders:
        flooder.client.drop()
    stack.resume("kafka")
    assert set(await asyncio.wait_for(asyncio.gather(*waiting), SECONDS_TO_COME_BACK)) == {0}
    keen_numbers: list[int] = []
    while len(keen_numbers) < 500:
        keen_numbers += numbers(await subscriber.take(1, SECONDS_TO_COME_BACK), f"{topic}/keen")
    assert keen_numbers == list(range(500))


async def test_a_router_that_is_behind_holds_back_the_heaviest_publisher_and_one_that_is_down_nobody(
    stack, connect, gw1, topic
):
    heavy, light, payload = await connect(gw1), await connect(gw1), bytes(MEBIBYTE // 16)
    stack.pause("router")
    acknowledged = [heavy.client.publish(f"{topic}/heavy", payload, 1) for _ in range(1_000)]
    for _ in range(20):
        await within(light.publish(f"{topic}/light"), 0.5)
        await asyncio.sleep(0.1)
    assert 100 < sum(answer.done() for answer in acknowledged) < 500
    await within(asyncio.gather(*acknowledged))
