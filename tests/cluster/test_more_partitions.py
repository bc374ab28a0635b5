"""`tbmq.msg.all` grows under traffic: nothing is lost, repeated or reordered, and an edge keeps its clients."""

import asyncio
import subprocess
import sys
from collections import defaultdict
from contextlib import closing
from dataclasses import replace
from itertools import count

import pyarrow.dataset as ds
import pytest

import sluicemq.spark as mqtt
from admin.backup.logs import opened_logs
from admin.share_entities import entity_topic
from admin.stack.embedded import StackOptions
from admin.stack.gateway import MqttAddress
from admin.stack.router import slots_for
from bench.up import running_up
from edge.mqtt.packets import Will
from edge.mqtt.properties import Properties
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.topics import create_topics
from sluicemq.stores.messages import MessageRange, MessageStore
from tests.live.peers import Peer, eventually
from tests.spark_session import spark_session
from tests.stacks import disposable_stack

pytestmark = [pytest.mark.system, pytest.mark.timeout(900)]

PATIENCE = 180.0
LASTING = {"clean_start": False, "properties": Properties(session_expiry_interval=3_600)}
FILTERS = {
    "clean": "t/#",
    "device": "t/#",
    "application": "t/#",
    "member": "$share/devices/t/#",
    "application-member": "$share/applications/g/#",
    "hooked": "copy/t/#",
}
HOOKS = """
[[transformations]]
sql = "SELECT replace(string(payload), ' pin=4711', '') AS payload FROM messages"

[[rules]]
name = "copy"
number = 1
sql = "SELECT concat('copy/', topic) AS topic, payload FROM messages WHERE topic LIKE 't/%'"
"""


def topics_command(stack, *arguments):
    command = [sys.executable, "-m", "sluicemq", "topics", *arguments, "--kafka", stack.kafka]
    ran = subprocess.run(command, capture_output=True, text=True)
    return ran.returncode, " ".join((ran.stdout + ran.stderr).split())


async def grow(stack, partitions, *flags):
    return await asyncio.to_thread(topics_command, stack, "grow", "--partitions", str(partitions), *flags)


def by_topic(messages):
    found = defaultdict(list)
    for topic, payload in messages:
        found[topic.removeprefix("copy/")].append(bytes(payload))
    return found


def received(peer):
    return [(message.topic, message.payload) for message in peer.inbox if message.payload]


class Traffic:
    """Numbered messages on eight topics for each publisher."""

    def __init__(self, root):
        self.sent, self.is_over = [], False
        self._root, self._numbers = root, count()

    async def publish(self, peer, qos):
        self.is_over = False
        while not self.is_over:
            number = next(self._numbers)
            message = f"{self._root}/{qos}/{number % 8}", b"%d" % number
            assert await peer.client.publish(*message, qos) == 0
            self.sent.append(message)
            await asyncio.sleep(0.02)

    async def flows(self):
        before = len(self.sent)
        await eventually(lambda: len(self.sent) > before + 100, "publishes are acknowledged", PATIENCE)


@pytest.fixture
def spark(tmp_path):
    with spark_session(tmp_path) as session:
        yield session


@pytest.fixture
def parts():
    """How each component was started."""
    return {}


@pytest.fixture
def stack(tmp_path, parts):
    def with_slots_for_growth(part):
        command = [word.replace(f"local[{slots_for(2)}]", f"local[{slots_for(5)}]") for word in part.command]
        parts[part.name] = replace(part, command=command)
        return parts[part.name]

    (tmp_path / "hooks.toml").write_text(HOOKS)
    options = StackOptions(
        tmp_path / "data",
        gateways=0,
        edges=1,
        coordinators=1,
        partitions=2,
        batch_seconds=5,
        archive=str(tmp_path / "archive"),
        message_store=f"sqlite:///{tmp_path / 'messages.db'}",
        router_options=("--hooks", str(tmp_path / "hooks.toml")),
        gateway_settings={"SLUICEMQ_APPLICATION_CLIENTS": "application.*"},
        customize=with_slots_for_growth,
    )
    with disposable_stack(options) as stack:
        create_topics(stack.kafka, [entity_topic(stack.topics, "g/#", 4)])
        yield stack


@pytest.fixture
async def connect(stack):
    peers = []

    async def connect(name, **fields):
        lasting = {} if name == "clean" else LASTING
        peers.append(await Peer.connect(stack.mqtt[0], client_id=name, keep_alive=0, **lasting, **fields))
        return peers[-1]

    yield connect
    for peer in peers:
        peer.client.drop()


async def test_from_two_partitions_to_four(stack, parts, connect, spark, tmp_path):
    def log_of(part):
        return (stack.data / "logs" / f"{part}.log").read_text()

    subscribers = {name: await connect(name) for name in FILTERS}
    for name, peer in subscribers.items():
        await peer.subscribe(FILTERS[name])
    watcher, dying = await connect("watcher"), await connect("dying", will=Will("other/will", b"gone", 1))
    await watcher.subscribe("other/#")
    rows = mqtt.read_stream(spark, "t/#", start="earliest", kafka=stack.kafka).select("topic", "payload")
    stream = rows.writeStream.format("memory").queryName("grown").trigger(processingTime="3 seconds").start()
    traffic, of_group, group_publisher = Traffic("t"), Traffic("g"), await connect("group-publisher")
    to_group = asyncio.create_task(of_group.publish(group_publisher, 1))
    publishers = asyncio.gather(*[traffic.publish(await connect(f"publisher{qos}"), qos) for qos in (1, 2)])
    states = [f"state/{number}" for number in range(8)]
    for topic in states:
        await watcher.publish(topic, "old pin=4711", retain=True)
    await traffic.flows()

    status, output = await grow(stack, 4)
    assert (status, "still running: coordinator1" in output) == (1, True), output
    await watcher.publish("$delayed/3/other/delayed", "due")
    of_group.is_over = True  # A group of APPLICATIONs has to catch up first.
    await to_group
    await subscribers["application-member"].wait_for(len(of_group.sent))
    await asyncio.to_thread(stack.supervisor.stop_part, "coordinator1")
    to_group = asyncio.create_task(of_group.publish(group_publisher, 1))
    dying.client.drop()
    await traffic.flows()
    restarts = stack.restarts("router")
    status, output = await grow(stack, 4)
    assert (status, "now has 4 partitions" in output) == (0, True), output
    stack.supervisor.start(parts["coordinator1"])
    await asyncio.to_thread(stack.wait_restarted, "router", restarts, PATIENCE)
    assert "has 4 partitions, but had 2" in log_of("router")
    await traffic.flows()
    traffic.is_over = of_group.is_over = True
    await asyncio.gather(publishers, to_group)

    for name, peer in subscribers.items():
        sent = of_group.sent if name == "application-member" else traffic.sent
        await eventually(lambda peer=peer, sent=sent: len(received(peer)) >= len(sent), name, PATIENCE)
        assert by_topic(received(peer)) == by_topic(sent), name
    assert sorted(await watcher.payloads(2, PATIENCE)) == ["due", "gone"]
    assert all(Offsets(stack.kafka).ends(stack.topics.publishes)[number] > 20 for number in (2, 3))
    for topic in states[::2]:
        await watcher.publish(topic, "new pin=4711", retain=True)
    await watcher.subscribe("state/#")
    assert {message.topic: message.payload for message in await watcher.take(8)} == dict(
        zip(states, [b"new", b"old"] * 4, strict=True)
    )
    assert not any(peer.client.ended.done() for peer in (watcher, *subscribers.values()))

    def streamed():
        return [(row.topic, row.payload) for row in spark.table("grown").collect() if row.payload]

    def archived():
        files = ds.dataset(tmp_path / "archive", format="parquet", partitioning="hive")
        pairs = ((row["key"].decode(), row["value"]) for row in files.to_table(["key", "value"]).to_pylist())
        return [(topic, payload) for topic, payload in pairs if topic.startswith(("t/", "\0")) and payload]

    def stored():
        with closing(MessageStore(f"sqlite:///{tmp_path / 'messages.db'}")) as store:
            messages = store.find(MessageRange("t/#", limit=100_000))
        return [(message.topic, message.payload) for message in messages if message.payload]

    for read in (streamed, stored, archived):
        await eventually(
            lambda read=read: len(read()) >= len(traffic.sent), f"all are {read.__name__}", PATIENCE
        )
        assert sorted(read()) == sorted(traffic.sent), read.__name__
    stream.stop()

    assert (await grow(stack, 4))[0] == 0, "it can be run again"
    assert "cannot remove" in (await grow(stack, 3))[1]
    assert (await asyncio.to_thread(topics_command, stack, "create"))[0] == 0, "a topic differs"
    with opened_logs(stack.connection, stack.topics) as logs:
        logs.inspector.add_partitions(stack.topics.publishes, 5)
    await eventually(lambda: "has 5 partitions, but had 4" in log_of("coordinator1"), "it stops", PATIENCE)


@pytest.mark.long
async def test_up_grows_a_data_folder_whose_router_was_killed(tmp_path):
    (tmp_path / "integrations.toml").write_text('[to_kafka.copies]\nfilter = "t/#"\ntopic = "copies"\n')
    options = StackOptions(
        tmp_path / "data", gateways=1, partitions=1, integrations=tmp_path / "integrations.toml"
    )
    sent = [(f"t/{number % 8}", b"%d" % number) for number in range(400)]
    with disposable_stack(options) as stack:
        create_topics(stack.kafka, [replace(stack.topics.of_diverted(), name="copies")], replication=1)
        device = await Peer.connect(stack.mqtt[0], client_id="device", **LASTING)
        await device.subscribe("t/#", qos=1)
        await device.client.disconnect()
        for part in ("router", "kafka-integrations"):
            stack.pause(part)
        publisher = await Peer.connect(stack.mqtt[0])
        for message in sent[:200]:
            await publisher.publish(*message)
        publisher.client.drop()

    flags = ("--gateways", "1", "--no-admin", "--integrations", str(options.integrations))
    with running_up(options.data, *flags, "--partitions", "3", "--grow") as up:
        address, kafka = MqttAddress(**up.ready["mqtt"][0]), up.ready["kafka"]
        publisher = await Peer.connect(address)
        for message in sent[200:]:
            await publisher.publish(*message)
        device = await Peer.connect(address, client_id="device", **LASTING)
        await eventually(lambda: len(device.inbox) >= len(sent), "the device has all", PATIENCE)
        assert by_topic(received(device)) == by_topic(sent)
        assert len(Offsets(kafka).ends(stack.topics.publishes)) == 3
        await eventually(lambda: Offsets(kafka).end("copies") >= len(sent), "all are copied", PATIENCE)
        copies = RangeReader(kafka).records("copies", 0, 0, Offsets(kafka).end("copies"))
        assert by_topic((record.key().decode(), record.value()) for record in copies) == by_topic(sent)
        for peer in (device, publisher):
            peer.client.drop()
