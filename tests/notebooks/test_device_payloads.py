"""The tables and alerts of notebook 7, against values that plain Python computes from the messages it published."""

import asyncio
import json
from contextlib import suppress
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import duckdb
import pytest

from admin.cli.notebooks import FOLDER, kernel_variables
from tests.live.peers import Peer
from tests.notebooks.test_notebooks import execute
from tests.routing.broker import Broker
from tests.sluicemq.spark.sparkplug import library

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600, func_only=True),
    pytest.mark.filterwarnings("default::DeprecationWarning"),
]


def published(stack):
    """(topic, payload) of each device's messages."""
    broker, name = Broker(stack.kafka, stack.topics), stack.topics.publishes
    for partition in broker.admin.list_topics(name).topics[name].partitions:
        for record in broker.records_so_far(name, partition):
            if ("client-id", b"devices") in record.headers:
                yield record.key.decode(), record.value


def reading(topic, payload, births):
    """Device, Unix time and watts. Raises for a faulty message."""
    levels = topic.split("/")
    if levels[0] == "spBv1.0":
        message = library()._protobuf.Payload.FromString(payload)
        births |= {(levels[3], metric.alias): metric for metric in message.metrics if metric.name}
        [power] = [metric for metric in message.metrics if births[levels[3], metric.alias].name == "Power"]
        return levels[3], message.timestamp / 1000, library().DataType.INT32.decode(power.int_value)
    fields = json.loads(payload)
    if levels[0] == "tele":
        local = datetime.fromisoformat(fields["Time"]).replace(tzinfo=ZoneInfo("Europe/Berlin"))
        return levels[1], local.timestamp(), float(fields["ENERGY"]["Power"])
    if levels[0] == "zigbee2mqtt":
        return levels[1], fields["last_seen"] / 1000, float(fields["power"])
    return levels[0], fields["params"]["ts"], fields["params"]["switch:0"]["apower"]


async def retained_alerts(gateway, count):
    peer = await Peer.connect(gateway)
    await peer.subscribe("overload/#", qos=1)
    alerts = {message.topic: json.loads(message.payload) for message in await peer.take(count)}
    peer.client.drop()
    return {
        topic: (datetime.fromisoformat(alert["time"]).timestamp(), alert["watts"])
        for topic, alert in alerts.items()
    }


def test_tables_and_alerts(stack, monkeypatch, tmp_path):
    for name, value in kernel_variables(stack).items():
        monkeypatch.setenv(name, value)
    outputs = execute(FOLDER / "07_device_payloads.py", monkeypatch, tmp_path)
    assert any("image/png" in output.get("data", {}) for output in outputs)

    readings, faulty, births = [], [], {}
    for topic, payload in published(stack):
        found = None
        with suppress(Exception):
            found = reading(topic, payload, births)
        if found and found[1] <= datetime.now(UTC).timestamp():
            readings.append(found)
        else:
            faulty.append((topic, payload))
    assert (len(readings), len(faulty)) == (360, 6)
    tables = tmp_path / "tables"
    typed = duckdb.read_parquet(f"{tables}/readings/*.parquet").project("device, epoch(time), watts")
    assert sorted(typed.fetchall()) == sorted(readings)
    dead_letters = duckdb.read_parquet(f"{tables}/dead_letters/*.parquet").filter("error != ''")
    assert sorted(dead_letters.project("topic, payload").fetchall()) == sorted(faulty)
    latest = {f"overload/{device}": (at, watts) for device, at, watts in sorted(readings) if watts > 2_000}
    assert len(latest) == 2
    assert asyncio.run(retained_alerts(stack.mqtt[0], 2)) == latest
