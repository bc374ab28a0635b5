"""examples/alerts.py under spark-submit, from the installed wheel, between real MQTT clients."""

import asyncio
import json
import random
import shutil
import subprocess
from collections import defaultdict
from datetime import UTC, datetime, timedelta
from statistics import fmean

import pytest

from admin.stack.gateway import MqttAddress
from admin.stack.wheel import SOURCE
from tests.live.peers import Peer
from tests.packaging.installation import Installation

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

START = datetime(2026, 12, 1, 10, tzinfo=UTC)


def readings():
    """(device, time, celsius) over five minutes, in time order."""
    chance = random.Random(21)
    times = [START + timedelta(seconds=seconds) for seconds in range(0, 300, 7)]
    return [(device, time, chance.uniform(20, 40)) for time in times for device in ("a", "B", "ü 1")]


def expected_alerts():
    minutes = defaultdict(list)
    for device, time, celsius in readings():
        minutes[f"alerts/{device}", time.replace(second=0)].append(celsius)
    return {key: fmean(values) for key, values in minutes.items() if fmean(values) > 30}


async def check_alerts(gateway):
    subscriber, sensor = await Peer.connect(gateway), await Peer.connect(gateway)
    await subscriber.subscribe("alerts/#", qos=1)
    await sensor.publish("sensors/a/temp", "not JSON")
    await sensor.publish("sensors/a/humidity", json.dumps({"time": START.isoformat(), "celsius": 999}))
    for time, celsius in ((4_000_000_000_000, "999"), (round(START.timestamp() * 1000), "NaN")):
        await sensor.publish("sensors/odd/temp", f'{{"time":{time},"celsius":{celsius}}}')
    # The last reading only moves the watermark past the others.
    for device, time, celsius in [*readings(), ("a", START + timedelta(hours=1), 0)]:
        await sensor.publish(
            f"sensors/{device}/temp", json.dumps({"time": time.isoformat(), "celsius": celsius})
        )
    expected = expected_alerts()
    assert 3 < len(expected) < 15
    messages = await subscriber.take(len(expected), 240)
    alerts = [(message.topic, json.loads(message.payload)) for message in messages]
    assert {
        (topic, datetime.fromisoformat(alert["minute"])): alert["celsius"] for topic, alert in alerts
    } == pytest.approx(expected)

    late = await Peer.connect(gateway)
    await late.subscribe("alerts/#", qos=1)
    last = {message.topic: message.payload for message in messages}
    assert all(json.loads(last[topic])["minute"] >= alert["minute"] for topic, alert in alerts)
    assert {message.topic: message.payload for message in await late.take(len(last))} == last
    assert not subscriber.inbox
    for peer in (subscriber, sensor, late):
        peer.client.drop()


def test_alerts_reach_a_subscriber_and_are_retained(tmp_path):
    installed = Installation(tmp_path)
    installed.install_wheel("embedded")
    (job := tmp_path / "job").mkdir()
    shutil.copy(SOURCE / "examples" / "alerts.py", job)
    [pyspark] = installed.bin.parent.glob("lib/*/site-packages/pyspark")
    environment = installed.environment | {
        "PATH": f"{installed.bin}:{installed.environment['PATH']}",
        "SPARK_LOCAL_IP": "127.0.0.1",
    }
    with installed.running("up", "--port=0", "--gateways=1", "--no-statistics") as up:
        stack = json.loads(up.stdout.readline().removeprefix("READY "))
        command = [pyspark / "bin" / "spark-submit", "--conf", "spark.ui.enabled=false", "alerts.py"]
        with subprocess.Popen(
            [*command, stack["kafka"], "checkpoint"],
            cwd=job,
            env=environment,
            stdout=subprocess.PIPE,
            text=True,
        ) as submitted:
            try:
                assert any(line.startswith("Watching") for line in submitted.stdout)
                asyncio.run(check_alerts(MqttAddress(**stack["mqtt"][0])))
            finally:
                submitted.terminate()
