"""Mosquitto's `$SYS/broker/…` topics, for the whole cluster."""

import re

import pytest

pytestmark = pytest.mark.integration

FORMATS = {
    "version": r"SluiceMQ version \S+",
    "uptime": r"\d+ seconds",
    "clients/connected": r"\d+",
    "bytes/received": r"\d+",
    "bytes/sent": r"\d+",
    "clients/total": r"\d+",
    "messages/received": r"\d+",
    "retained messages/count": r"\d+",
    "load/messages/sent/1min": r"\d+\.\d\d",
}


@pytest.mark.also_real
async def test_a_dashboard_sees_the_whole_cluster(connect, gw1, gw2, topic):
    dashboard, values = await connect(gw1), {}

    async def read_until(is_done):
        while not (FORMATS.keys() <= values.keys() and is_done()):
            for message in await dashboard.take():
                values[message.topic.removeprefix("$SYS/broker/")] = message.payload.decode()

    await dashboard.subscribe("$SYS/broker/#")
    for gateway in (gw1, gw2) * 3:
        await (await connect(gateway)).publish(topic, "x", qos=1)
    least = {"messages/received": 6, "clients/connected": 7, "bytes/received": 100, "bytes/sent": 28}
    await read_until(lambda: all(int(values[name]) >= number for name, number in least.items()))

    late = await connect(gw1)
    await late.subscribe(*(f"$SYS/broker/{name}" for name in FORMATS))
    retained = {}
    while len(retained) < len(FORMATS):
        retained |= {
            message.topic: message.payload.decode() for message in await late.take() if message.retain
        }
    for name, form in FORMATS.items():
        assert re.fullmatch(form, retained[f"$SYS/broker/{name}"])
