"""A real Mosquitto bridge with its default settings."""

import os
import shutil
import socket
import subprocess
from contextlib import contextmanager

import pytest

from admin.stack.gateway import MqttAddress
from tests.live.peers import eventually

MOSQUITTO = shutil.which("mosquitto", path=f"{os.environ['PATH']}:/usr/sbin")

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(MOSQUITTO is None, reason="Mosquitto is not installed"),
    pytest.mark.only_real("Mosquitto"),
]


@contextmanager
def running_mosquitto(folder, bridge):
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = MqttAddress("mosquitto", *free.getsockname())
    config = folder / "mosquitto.conf"
    config.write_text(f"listener {address.port} {address.host}\nallow_anonymous true\n{bridge}\n")
    with subprocess.Popen([MOSQUITTO, "-c", config]) as process:
        try:
            yield address
        finally:
            process.kill()


def is_listening(address):
    with socket.socket() as probe:
        return probe.connect_ex((address.host, address.port)) == 0


@pytest.mark.parametrize("option", ["", "bridge_protocol_version mqttv50", "bridge_protocol_version mqttv31"])
async def test_a_mosquitto_bridge_forwards_without_echo(connect, gw1, gw2, topic, unique, tmp_path, option):
    name = unique("bridge-with-a-long-name")
    monitor, ours = await connect(gw2), await connect(gw2)
    await monitor.subscribe(f"$SYS/broker/connection/{socket.gethostname()}.{name}/state")
    await ours.publish(topic, "before", retain=True)
    bridge = f"connection {name}\naddress {gw1.host}:{gw1.port}\ntopic {topic} both 1\n{option}"
    with running_mosquitto(tmp_path, bridge) as address:
        await eventually(lambda: is_listening(address), "Mosquitto listens")
        assert await monitor.payloads() == ["1"]
        theirs = await connect(address)
        for peer in (ours, theirs):
            await peer.subscribe(topic, retain_as_published=True)
            assert await peer.payloads() == ["before"]
        # An echo of one step would arrive before the message of a later one.
        steps = [(theirs, 1, True), (ours, 1, True), (theirs, 0, False), (ours, 0, True), (theirs, 1, False)]
        for number, (publisher, qos, retain) in enumerate(steps):
            await publisher.publish(topic, str(number), qos, retain=retain)
            for peer in (ours, theirs):
                [message] = await peer.take()
                assert (message.payload.decode(), message.retain) == (str(number), retain)
    assert await monitor.payloads() == ["0"]  # its will
    await ours.publish(topic, retain=True)
