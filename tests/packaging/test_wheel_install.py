"""The wheel with only the `embedded` extra runs the whole broker."""

import json
import time
import zipfile
from contextlib import closing

import pytest

from admin.stack.gateway import MqttAddress
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.stores import open_store
from sluicemq.stores.historical import StatisticsStore
from sluicemq.stores.messages import MessageRange, MessageStore
from tests.live.device import subscribe_and_leave
from tests.live.peers import Peer, eventually
from tests.packaging.installation import Installation

pytestmark = [pytest.mark.system, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    root = tmp_path_factory.mktemp("installed")
    installation = Installation(root)
    installation.install_wheel("embedded")
    return installation


async def publish_to_an_offline_client(gateway, payload):
    await subscribe_and_leave(gateway, "sleeper", "plant/#")
    publisher = await Peer.connect(gateway)
    await publisher.publish("plant/1", payload)
    publisher.client.drop()


def queued_payloads(url):
    topics = KafkaTopics()
    [log] = [topic for topic in topics.shared() if topic.name == topics.persisted]
    with closing(open_store(url)) as store:
        backlogs = [store.backlog(partition, "sleeper") for partition in range(log.partitions)]
    return [message.value for backlog in backlogs for message in backlog.messages]


def stored_payloads(url):
    with closing(MessageStore(url)) as store:
        return [message.payload for message in store.find(MessageRange("plant/#"))]


def has_counted_a_publish(url):
    with closing(StatisticsStore(url)) as store:
        return any(point.value for point in store.points("publishes", 0, int(time.time() * 1000), 1000))


async def test_a_message_reaches_every_store(installed, tmp_path):
    sessions, messages, statistics = (
        f"sqlite:///{tmp_path}/{name}.db" for name in ("sessions", "messages", "stats")
    )
    stores = [f"--store={sessions}", f"--message-store={messages}", f"--statistics-store={statistics}"]
    with installed.running(
        "up", "--port=0", "--gateways=1", *stores, SLUICEMQ_HISTORICAL_INTERVAL_SEC="1"
    ) as up:
        line = up.stdout.readline()
        assert installed.imported_decoys() == []
        assert line.startswith("READY ")
        stack = json.loads(line.removeprefix("READY "))

        await publish_to_an_offline_client(MqttAddress(**stack["mqtt"][0]), b"21.5")
        await eventually(lambda: queued_payloads(sessions) == [b"21.5"], "the session store", 300)
        await eventually(lambda: stored_payloads(messages) == [b"21.5"], "the message store", 120)
        await eventually(lambda: has_counted_a_publish(statistics), "the statistics", 120)

        (installed.folder / "client.properties").write_text(f"bootstrap.servers={stack['kafka']}\n")
        copy = f"sqlite:///{tmp_path}/copy.db"
        options = ["--kafka-config=client.properties", f"--database={copy}", "--trigger=available-now"]
        submitted = installed.run("sluicemq", "submit", "messages", "--master=local[1]", *options)
        assert submitted.returncode == 0, submitted.stderr
        assert stored_payloads(copy) == [b"21.5"]
    assert installed.imported_decoys() == []


def test_the_wheel_can_be_built_for_a_spark_cluster_without_a_clone(installed, tmp_path):
    program = "import pathlib, sys, admin.stack.wheel as wheel; wheel.build_wheel(pathlib.Path(sys.argv[1]))"
    done = installed.run("python", "-P", "-c", program, tmp_path)
    assert done.returncode == 0, done.stderr
    with zipfile.ZipFile(next(tmp_path.glob("*.whl"))) as packed:
        assert {"routing/worker_daemon.py", "sluicemq/kafka_io/clients.py"} <= set(packed.namelist())
