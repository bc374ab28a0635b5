"""What a single broker has acknowledged is there after a power cut, and `sluicemq up` starts again."""

import asyncio
import itertools
import signal
from collections import defaultdict
from contextlib import closing, contextmanager, suppress

import psutil
import pytest

from admin.internal_topics import sync_internal_topics
from admin.kafka_topics import topic_administration
from admin.stack.kafka import running_kafka
from bench.up import running_up, wait_for_sink
from edge.client import Client, ConnectionLostError, new_session
from edge.mqtt.packets import Connect, Subscription
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.clients import new_consumer, new_transactional_producer
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from tests.power_cut import mounted_disk, needs_loop_device
from tests.processes import wait_until_gone

pytestmark = [pytest.mark.system, pytest.mark.timeout(600), needs_loop_device]

NAMES = KafkaTopics()
_SECONDS = 120


@pytest.fixture
def disk(tmp_path):
    with mounted_disk(tmp_path) as mounted:
        yield mounted


@contextmanager
def killed_kafka(folder):
    with running_kafka(folder) as (broker, supervisor):
        yield broker.bootstrap
        supervisor.signal("kafka", signal.SIGKILL)
        supervisor.stop_part("kafka")


@pytest.mark.long_repeats
@pytest.mark.parametrize(("fsync", "kept"), [("", ([b"committed"], 1)), ("false", ([], None))])
def test_a_single_broker_keeps_a_transaction_unless_told_otherwise(disk, monkeypatch, fsync, kept):
    monkeypatch.setenv("SLUICEMQ_FSYNC", fsync)
    publishes = NAMES.shared(publish_partitions=1)[0]
    with killed_kafka(disk.folder / "kafka") as kafka, topic_administration(kafka) as administration:
        administration.create([publishes])
        sync_internal_topics(administration, NAMES, pytest.fail)
        producer = new_transactional_producer(kafka, "writer")
        producer.init_transactions(_SECONDS)
        producer.begin_transaction()
        producer.produce(publishes.name, b"committed")
        with closing(new_consumer(kafka, {"group.id": "group"})) as consumer:
            group = consumer.consumer_group_metadata()
        producer.send_offsets_to_transaction([TopicPartition(publishes.name, 0, 1)], group, _SECONDS)
        producer.commit_transaction(_SECONDS)
        del producer
    disk.cut_power()
    with killed_kafka(disk.folder / "kafka") as kafka:
        with closing(
            new_consumer(kafka, {"group.id": "group"})
        ) as consumer:  # it waits for open transactions
            [position] = consumer.committed([TopicPartition(publishes.name, 0)], _SECONDS)
        end = Offsets(kafka, committed=False, timeout=_SECONDS).end(publishes.name)
        values = [record.value() for record in RangeReader(kafka).records(publishes.name, 0, 0, end)]
    assert (values, position.offset if position.offset >= 0 else None) == kept


class Clients:
    """Persistent clients on another machine: their side of each session survives."""

    SUBSCRIPTIONS = (
        ("online", "cut/#"),
        ("offline", "cut/#"),
        ("application", "cut/#"),
        ("member", "$share/group/cut/#"),
    )

    def __init__(self):
        self.sessions = defaultdict(new_session)
        self.received = defaultdict(lambda: defaultdict(list))
        self.acknowledged = {1: -1, 2: -1}
        """By QoS, the highest number."""
        self.sent = {1: 0, 2: 0}
        self.connected = []

    async def connect(self, up, name):
        def receive(message):
            self.received[name][message.topic].append(int(message.payload))

        is_known = name in self.sessions
        # One publisher uses the edge, and all others the gateway.
        node = up.ready["mqtt"][name == "qos1"]
        packet = Connect(name, clean_start=False)
        client = await Client.connect(node["host"], node["port"], packet, receive, self.sessions[name])
        self.connected.append(client)
        self.sessions[name] = client.session  # a new one, unless the session was present
        assert client.connected.result().session_present == is_known, name
        return client

    async def publish(self, client, qos, count=None):
        with suppress(ConnectionLostError):
            for number in itertools.islice(itertools.count(self.sent[qos]), count):
                done = client.publish(f"cut/{qos}", b"%d" % number, qos, retain=qos == 1)
                self.sent[qos] += 1  # The session has it now, and sends it again if need be.
                await asyncio.wait([done, client.ended], return_when=asyncio.FIRST_COMPLETED)
                if not done.done():
                    return
                assert done.result() == 0
                self.acknowledged[qos] = number

    async def before(self, up):
        for name, filter in self.SUBSCRIPTIONS:
            client = await self.connect(up, name)
            await client.subscribe(Subscription(filter, 2))
            if name != "online":
                await client.disconnect()
        publishers = [self.publish(await self.connect(up, f"qos{qos}"), qos) for qos in (1, 2)]
        publishing = asyncio.gather(*publishers)
        await until(lambda: min(self.acknowledged.values()) >= 50)
        latecomer = await self.connect(up, "latecomer")
        await latecomer.subscribe(Subscription("late", 1))
        await latecomer.publish("$delayed/20/late", b"7", 1)
        kill_at_once(up.pid)
        await publishing

    async def after(self, up):
        watcher = await self.connect(up, "watcher")
        await watcher.subscribe(Subscription("cut/1", 1))
        await until(lambda: self.received["watcher"]["cut/1"])
        assert self.received["watcher"]["cut/1"][0] >= self.acknowledged[1], "the retained value"
        for qos in (1, 2):
            await self.publish(await self.connect(up, f"qos{qos}"), qos, count=5)
        await self.connect(up, "latecomer")
        await until(lambda: self.received["latecomer"]["late"] == [7])
        for name, _ in self.SUBSCRIPTIONS:
            await self.connect(up, name)
            await self.has_everything(self.received[name])
        for client in self.connected:
            client.drop()

    async def has_everything(self, received):
        await until(lambda: all(last in received[f"cut/{qos}"] for qos, last in self.acknowledged.items()))
        assert set(received["cut/1"]) == set(range(self.acknowledged[1] + 1))
        assert received["cut/2"] == list(range(self.acknowledged[2] + 1))


async def until(condition):
    async with asyncio.timeout(_SECONDS):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.05)


def kill_at_once(pid):
    """None of a process and its descendants sees another one end."""
    parent = psutil.Process(pid)
    processes = [parent, *parent.children(recursive=True)]
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                process.send_signal(number)
    wait_until_gone(process.pid for process in processes[1:])


async def test_up_restarts_and_has_all_that_it_has_acknowledged(disk):
    data, clients = disk.folder / "data", Clients()
    flags = ("--gateways", "1", "--edges", "1", "--no-admin", "--no-statistics")
    variables = {"SLUICEMQ_APPLICATION_CLIENTS": "application"}
    with running_up(data, *flags, variables=variables) as up:
        wait_for_sink(data)
        await clients.before(up)
    disk.cut_power()
    with running_up(data, *flags, variables=variables) as up:
        await clients.after(up)
        assert up.restarted() == []
        kill_at_once(up.pid)
