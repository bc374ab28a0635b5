"""The examples of docs/integrations.md and the bridge of docs/mosquitto.md, with free ports in place of theirs."""

import asyncio
import json
import re
import shlex
import subprocess
import sys
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from admin.stack.gateway import MqttAddress
from bench.up import running_up
from sluicemq.configuration.integrations.file import read_integrations
from tests.docs.test_references import ROOT
from tests.edge.integrations.systems import HttpEndpoint, OtherBroker, url, written
from tests.live.conftest import connect  # noqa: F401 - a fixture
from tests.live.peers import eventually, within


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / "docs" / page).read_text("utf-8"), re.M | re.S)


def test_the_translated_connection_block_is_valid(tmp_path):
    [text] = blocks("mosquitto.md", "toml")
    assert len(read_integrations(written(tmp_path, text)).bridge["cloud"].topics) == 2


def check(file, kafka, gateway):
    command = [
        sys.executable,
        "-m",
        "sluicemq",
        "integrate",
        file,
        "--check",
        "--kafka",
        kafka,
        "--broker",
        url(gateway),
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    return done.returncode, re.findall(r"^FAILED (\w+)", done.stdout, re.M), done.stdout.count("ok  ")


@pytest.mark.long
@pytest.mark.timeout(900)
async def test_the_examples_work(tmp_path, monkeypatch, connect):  # noqa: F811
    start, watch = blocks("integrations.md", "sh")
    export = start.splitlines()[0] + '; printf %s "$WEBHOOK_SECRET"'
    secret = await asyncio.to_thread(subprocess.check_output, ["sh", "-c", export], text=True)
    monkeypatch.setenv("WEBHOOK_SECRET", secret)
    monkeypatch.setenv(*re.search(r"(SLUICEMQ_\w+)=(\S+)", start).groups())
    async with OtherBroker("mosquitto", tmp_path) as remote:
        with HttpEndpoint() as endpoint:
            text = "".join(blocks("integrations.md", "toml"))
            text = text.replace(":2883", f":{remote.address.port}").replace(
                ":8000", f":{endpoint.server_port}"
            )
            file = written(tmp_path, text)
            flags = start.partition("sluicemq up")[2].replace(file.name, str(file)).split()
            with running_up(tmp_path / "data", *flags, "--gateways", "1") as up:
                kafka, [listener] = up.ready["kafka"], up.ready["mqtt"]
                gateway = MqttAddress("gw1", listener["host"], listener["port"])
                assert check(file, kafka, gateway) == (1, ["readings", "commands"], 4)
                admin = AdminClient({"bootstrap.servers": kafka})
                for created in admin.create_topics(
                    [NewTopic(name, 1) for name in ("readings", "commands")]
                ).values():
                    created.result()
                assert check(file, kafka, gateway) == (0, [], 6)
                await see_presence(watch, gateway, connect)

                ours, theirs = await connect(gateway), await connect(remote.address)
                await ours.subscribe("config/#", "devices/pump/commands")
                await theirs.subscribe("plant7/site/oslo/alarm")
                await ours.publish("site/oslo/alarm", "smoke")
                await theirs.publish("plant7/config/limit", "9")
                assert (await theirs.payloads(), await ours.payloads()) == (["smoke"], ["9"])

                await eventually(endpoint.documents, "the webhook")
                [request] = endpoint.requests
                assert (request.path, json.loads(request.body)["payload"]) == ("/alarms/oslo", "smoke")
                assert (
                    pytest.importorskip("standardwebhooks")
                    .Webhook(secret)
                    .verify(request.body, dict(request.headers))
                )

                assert await asyncio.to_thread(exchange_records, kafka) == (b"oslo", b"smoke")
                assert await ours.payloads(seconds=180) == ["stop"]
                assert up.restarted() == []


async def see_presence(command, gateway, connect):  # noqa: F811
    words = shlex.split(command.replace("1883", str(gateway.port)))
    watcher = await asyncio.create_subprocess_exec("stdbuf", "-oL", *words, "-d", stdout=subprocess.PIPE)
    try:
        await within(watcher.stdout.readuntil(b"SUBACK"))
        await connect(gateway, client_id="pump")
        await within(watcher.stdout.readuntil(b"\n$SYS/clients/pump/state "))
        assert json.loads(await watcher.stdout.readline())["state"] == "online"
    finally:
        watcher.kill()
        await watcher.communicate()


def exchange_records(kafka):
    producer = Producer({"bootstrap.servers": kafka})
    producer.produce("commands", b"stop", b"pump")
    producer.flush()
    with closing(Consumer({"bootstrap.servers": kafka, "group.id": "test"})) as consumer:
        consumer.assign([TopicPartition("readings", 0, 0)])
        record = consumer.poll(180)
        return record.key(), record.value()
