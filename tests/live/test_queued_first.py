"""A persistent session's queued and retained messages precede all that the client causes afterwards (I15)."""

import pytest

from edge.mqtt.packets import PubAck, Publish, SubAck, Subscribe, Subscription
from tests.live.device import V5, device, subscribe_and_leave
from tests.live.test_initial_messages import COUNT, publish_many, request, topics_before

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300, func_only=True)]


async def test_queued_messages_and_retained_copies_precede_later_answers(connect, gw1, gw2, topic, unique):
    """For a DEVICE and an APPLICATION."""
    client_ids = [unique("device"), unique("app")]
    publisher, watcher = await connect(gw1), await connect(gw2)
    for client_id in client_ids:
        await subscribe_and_leave(gw2, client_id, f"{topic}/#", 1)
    await watcher.subscribe(f"{topic}/#", qos=1)
    topics = sorted(f"{topic}/{number}" for number in range(COUNT))
    await publish_many(publisher, topics, retain=True)
    await watcher.take(COUNT)
    await watcher.client.disconnect()
    try:
        for client_id in client_ids:
            async with device(gw2, client_id, V5, receive_maximum=5) as silent:
                silent.raw.send(request(topic))
                assert [type(await silent.next()) for _ in range(6)] == [*[Publish] * 5, PubAck]
                await silent.leave()
            async with device(gw2, client_id) as client:
                client.raw.send(Subscribe(1, (Subscription(f"{topic}-other", 1),)))
                assert sorted(await topics_before(client, SubAck(1, (1,)))) == topics
                client.raw.send(Subscribe(2, (Subscription(f"{topic}/+", 1),)))
                client.raw.send(request(topic))
                assert sorted(await topics_before(client, PubAck(9))) == topics
                await client.leave()
    finally:
        for client_id in client_ids:
            async with device(gw2, client_id, clean_start=True) as client:
                await client.leave()
        await publish_many(publisher, topics, b"", retain=True)
