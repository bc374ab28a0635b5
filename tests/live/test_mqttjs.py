"""MQTT.js with its default settings."""

import asyncio
import json
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.live.peers import TIMEOUT

PROJECT = Path(__file__).with_name("mqttjs")

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(
        not (shutil.which("node") and (PROJECT / "node_modules").is_dir()),
        reason="MQTT.js is not installed: run `npm ci --prefix tests/live/mqttjs`",
    ),
    pytest.mark.only_real("a foreign client"),
]


@pytest.mark.parametrize(("scheme", "options"), [("mqtt", {}), ("ws", {}), ("mqtt", {"protocolVersion": 5})])
async def test_subscribe_publish_and_end_without_waiting(connect, gw1, gw2, topic, scheme, options):
    observer = await connect(gw2)
    await observer.subscribe(topic)
    url = (
        f"mqtt://{gw1.host}:{gw1.port}" if scheme == "mqtt" else f"ws://{gw1.host}:{gw1.websocket_port}/mqtt"
    )
    command = ["node", PROJECT / "round_trip.js", url, topic, json.dumps(options)]
    output = await asyncio.to_thread(subprocess.check_output, command, timeout=TIMEOUT)
    assert json.loads(output) == [["qos 0", 0], ["qos 1", 1], ["qos 2", 2]]
    assert await observer.payloads(4) == ["qos 0", "qos 1", "qos 2", "bye"]
