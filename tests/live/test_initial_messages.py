"""What a CONNECT or SUBSCRIBE brings precedes all that the client causes afterwards, at any size (I15)."""

import asyncio
import shutil

import pytest

from edge.mqtt.packets import PubAck, Publish, SubAck, Subscribe, Subscription
from tests.live.device import V5, device
from tests.live.peers import within

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300, func_only=True)]

COUNT, PAYLOAD = 5_000, bytes(1_000)
"""20 pages of retained messages, five in-flight windows, and more than a forwarder's credit."""


async def publish_many(publisher, topics, payload=PAYLOAD, **fields):
    await within(
        asyncio.gather(*(publisher.client.publish(topic, payload, 1, **fields) for topic in topics)), 200
    )


async def topics_before(client, answer):
    """Acknowledge messages until this answer arrives."""
    topics = []
    while (packet := await client.next()) != answer:
        if isinstance(packet, Publish):
            topics.append(packet.topic)
            if packet.qos:
                client.raw.send(PubAck(packet.packet_id))
    return topics


def request(topic):
    return Publish(f"{topic}-request", b"", 1, packet_id=9)


@pytest.fixture
async def tree(connect, gw1, topic):
    """The topics of many retained messages."""
    publisher, topics = await connect(gw1), [f"{topic}/{number}" for number in range(COUNT)]
    await publish_many(publisher, topics, retain=True)
    yield sorted(topics)
    await publish_many(publisher, topics, b"", retain=True)


async def test_retained_messages_precede_later_answers(gw2, topic, tree, client_id):
    for qos, answer in (0, PubAck(9)), (1, PubAck(9)), (1, SubAck(2, (0,))):
        async with device(gw2, client_id, V5, True, session_expiry_interval=0) as client:
            client.raw.send(Subscribe(1, (Subscription(f"{topic}/#", qos),)))
            client.raw.send(request(topic) if answer == PubAck(9) else Subscribe(2, (Subscription(topic),)))
            assert sorted(await topics_before(client, answer)) == tree

    async with device(gw2, client_id, V5, True, session_expiry_interval=0, receive_maximum=5) as silent:
        await silent.subscribe(f"{topic}/#", 1)
        silent.raw.send(request(topic))
        assert [type(await silent.next()) for _ in range(6)] == [*[Publish] * 5, PubAck]


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("mosquitto_sub"), reason="not installed: mosquitto-clients")
@pytest.mark.only_real("a foreign client")
async def test_mosquitto_sub_removes_a_retained_tree(connect, gw2, topic):
    """It stops deleting at the first live message, which is its own first deletion."""
    watcher, topics = await connect(gw2), sorted(f"{topic}/{number}" for number in range(2_000))
    await watcher.subscribe(f"{topic}/#", qos=1)
    await publish_many(watcher, topics, retain=True)
    await watcher.take(len(topics))
    options = f"-h {gw2.host} -p {gw2.port} -t {topic}/# --remove-retained --retained-only".split()
    tool = await asyncio.create_subprocess_exec("mosquitto_sub", *options, stdout=asyncio.subprocess.DEVNULL)
    try:
        deletions = await watcher.take(len(topics))
    finally:
        if tool.returncode is None:  # version 2.0.11 keeps running, also against Mosquitto
            tool.kill()
        await tool.wait()
    assert sorted((deletion.topic, deletion.payload) for deletion in deletions) == [
        (name, b"") for name in topics
    ]
