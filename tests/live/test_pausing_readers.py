"""Clients that stop reading: they lose nothing over a pause, and their keep alive still applies."""

import pytest

from edge.mqtt.packets import Publish, Subscribe, Subscription, Will
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

PICTURE = bytes(400_000)


async def stop_reading(raw, topic):
    raw.send(Subscribe(1, (Subscription(topic, 0),)))
    assert (await raw.packet())[0] == 0x90
    raw.writer.transport.pause_reading()


@pytest.mark.mqtt(v3="3.1.2-24", v5="3.1.2-22")
async def test_a_silent_client_with_a_full_socket_is_disconnected(connect, gw1, gw2, topic):
    publisher, watcher = await connect(gw1), await connect(gw2)
    await watcher.subscribe(topic, f"{topic}/will", qos=1)
    async with raw_connection(gw2, 4, keep_alive=4, will=Will(f"{topic}/will", b"gone")) as silent:
        await stop_reading(silent, topic)
        for _ in range(24):
            await publisher.publish(topic, PICTURE)
            silent.send("C000")
        await watcher.wait_for(24)
        silent.send(Publish(f"{topic}/last", bytes(70_000)))
        assert b"gone" in [message.payload for message in await watcher.take(25)]
        silent.cut()
