"""The commands of docs/backup.md take a data folder to three brokers, and its clients notice nothing."""

import asyncio
import json
import re
import shutil
import subprocess
from contextlib import contextmanager
from itertools import count
from pathlib import Path

import pytest

from admin.backup import folder
from admin.backup.entries import Queued
from admin.stack.gateway import MqttAddress
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.clients import new_admin
from tests.admin.backup.test_on_kafka import resumed, subscribed
from tests.docs.test_tutorial import Terminal
from tests.live.device import V5, device, numbered
from tests.live.peers import Peer

pytestmark = [pytest.mark.long, pytest.mark.timeout(1_200)]

GUIDE = (Path(__file__).parents[2] / "docs" / "backup.md").read_text()
SESSIONS = {"lamp": "t/#", "app1": "t/#", "worker": "$share/g/t/#", "app2": "$share/apps/t/#"}


@contextmanager
def up(terminal, command):
    line = ["/bin/sh", "-c", f"exec {command.strip()} --port 0"]
    with subprocess.Popen(
        line, cwd=terminal.folder, env=terminal.environment, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            yield json.loads(process.stdout.readline().removeprefix("READY "))
        finally:
            process.terminate()


async def publish(address, payloads):
    publisher = await Peer.connect(address)
    await asyncio.gather(*(publisher.publish("t/x", payload, 2) for payload in payloads))
    await publisher.publish("state", payloads[-1], retain=True)
    await publisher.client.disconnect()


async def check_a_live_backup(terminal, stack, address):
    """It has all that was acknowledged before it began, and no gap in what came later."""
    await subscribed(address, "live", "live")
    publisher, numbers = await Peer.connect(address), count()
    await asyncio.gather(*(publisher.publish("live", str(next(numbers))) for _ in range(1_000)))
    command = f"sluicemq backup live --kafka {stack['kafka']} --store {stack['store']}"
    saving = asyncio.create_task(asyncio.to_thread(terminal.run, ["bash", "-ec"], command))
    while not saving.done():
        await publisher.publish("live", str(next(numbers)))
    assert "not exact" in " ".join(saving.result().split())
    await publisher.client.disconnect()
    entries = folder.Reader(terminal.folder / "live", print).entries(folder.SESSIONS)
    found = [int(entry.payload) for entry in entries if isinstance(entry, Queued) and entry.topic == "live"]
    assert found == list(range(max(len(found), 1_000)))


async def test_the_guide(tmp_path, secured_cluster, unique):
    without_gateways, backup, restore, grown = re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL)
    terminal, topics = Terminal(tmp_path), KafkaTopics(unique("grown"))
    terminal.environment["SLUICEMQ_APPLICATION_CLIENTS"] = "app.*"
    before, after = numbered("before", 300), numbered("after", 20)
    with up(terminal, "sluicemq up --data data") as stack:
        address, database = MqttAddress(**stack["mqtt"][0]), "--database sqlite:///data/identity.db"
        terminal.run(
            ["bash", "-ec"], f"sluicemq credentials add lamp --username lamp --password-stdin {database}"
        )
        terminal.run(["bash", "-ec"], f"sluicemq share create 't/#' --kafka {stack['kafka']} {database}")
        for client_id, filter in SESSIONS.items():
            await subscribed(address, client_id, filter)
        await publish(address, before)
        async with device(address, "lamp", V5, receive_maximum=1) as client:
            assert await client.take(100) == before[:100]
            await client.leave()
        await check_a_live_backup(terminal, stack, address)
    with up(terminal, without_gateways) as stack:
        terminal.environment |= {"KAFKA": stack["kafka"], "STORE": stack["store"]}
        assert "The copy is exact" in " ".join(terminal.run(["bash", "-ec"], backup).split())

    shutil.copy(secured_cluster.restricted(topics.prefix).config_file, tmp_path / "client.properties")
    terminal.environment |= {"TB_KAFKA_TOPIC_PREFIX": topics.prefix}
    terminal.run(["bash", "-ec"], restore)
    partitions = (
        new_admin(secured_cluster.connection).list_topics(timeout=60).topics[topics.publishes].partitions
    )
    assert [len(partition.replicas) for partition in partitions.values()] == [3] * 8
    assert "lamp" in terminal.run(
        ["bash", "-ec"], "sluicemq credentials list --database sqlite:///identity.db"
    )
    with up(terminal, grown) as stack:
        first, second = (MqttAddress(**address) for address in stack["mqtt"])
        reader = await Peer.connect(second)
        await reader.subscribe("state")
        assert await reader.payloads() == before[-1:]
        await publish(first, after)
        assert await reader.payloads() == after[-1:]
        reader.client.drop()
        for client_id in SESSIONS:
            expected = before[100 if client_id == "lamp" else 0 :] + after
            payloads = await resumed(second, client_id, len(expected))
            # A shared topic of APPLICATIONs has several partitions.
            assert sorted(payloads) == sorted(expected) if client_id == "app2" else payloads == expected
