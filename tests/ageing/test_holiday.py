"""I26: a stack is switched off for longer than Kafka keeps records and group offsets."""

import sqlite3
from contextlib import closing
from dataclasses import replace

import pyarrow.parquet
import pytest
from deltalake import DeltaTable

from admin.cluster.drops import drops_of
from admin.cluster.problems import problems
from admin.cluster.states import StateView
from admin.stack.embedded import StackOptions, embedded_stack
from admin.stack.kafka import running_kafka
from admin.stack.ports import LOOPBACK
from bench.load.webhooks import serve_batches
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.formats.archive import ArchiveFormat
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.clients import new_admin, new_producer
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics, delete_records, list_topics, topic_setting
from sluicemq.kafka_io.transactions import fencing_producer
from tests.live.device import device, numbered, publish_all, subscribe_and_leave
from tests.live.peers import eventually, peer

pytestmark = [pytest.mark.system, pytest.mark.timeout(900)]

SECONDS = 240
TOPICS = KafkaTopics()
READERS = {"device": "a/+", "app": "a/+", "member": "$share/devices/a/+", "appmember": "$share/apps/a/+"}
SHARE_TOPIC = TOPICS.of_application_share("a/+", 1)
INTEGRATIONS = """
[webhook.posts]
url = "http://127.0.0.1:{port}"
filters = "a/+"
batch_size = 10

[to_kafka.copies]
filter = "a/+"
topic = "copies"

[from_kafka.commands]
topic = "commands"
mqtt_topic = "a/{{key}}"
"""


@pytest.fixture
def options(tmp_path):
    with running_kafka(tmp_path / "kafka", stop_timeout=0) as (broker, _):
        create_topics(broker.bootstrap, [SHARE_TOPIC, KafkaTopic("copies", 1), KafkaTopic("commands", 1)], 1)
        yield StackOptions(
            tmp_path / "data",
            gateways=1,
            partitions=1,
            client_partitions=1,
            kafka=KafkaConnection(broker.bootstrap),
            gateway_settings={"SLUICEMQ_APPLICATION_CLIENTS": "app.*"},
            archive=str(tmp_path / "archive"),
        )


def produce(producer, topic, key, value, **headers):
    producer.produce(topic, value, key, 0, headers={"qos": "2", **headers})
    assert producer.flush(60) == 0


def let_weeks_pass(kafka, kept=()):
    """Kafka forgets every group, and all messages but those of topics with a newer record or a longer retention."""
    for topic, policy in topic_setting(kafka, list_topics(kafka), "cleanup.policy").items():
        if policy == "delete" and topic.startswith("tbmq.") and topic not in kept:
            delete_records(kafka, topic, Offsets(kafka).ends(topic))
    admin = new_admin(kafka)
    groups = [group.group_id for group in admin.list_consumer_groups().result().valid]
    for deleted in admin.delete_consumer_groups(groups).values():
        deleted.result()


def view_of(kafka):
    return StateView.of(SettingsLog(kafka, TOPICS).read().reports())


def gaps_of(kafka):
    return {drop.component: drop.by_name for drop in drops_of(view_of(kafka)) if drop.reason == "retention"}


def archived(folder):
    if (folder / "_delta_log").exists():  # A stop can leave an unfinished file, which the log does not list.
        files = DeltaTable(folder).file_uris()
    else:
        files = folder.glob("**/date=*/**/*.parquet")
    values = (pyarrow.parquet.ParquetFile(file).read(["value"])[0].to_pylist() for file in files)
    return {value.decode() for some in values for value in some if value}


async def receive(gateway, payloads):
    for client_id in READERS:
        async with device(gateway, client_id) as reader:
            assert sorted(await reader.take(len(payloads))) == sorted(payloads), client_id
            await reader.leave()


async def test_nothing_is_repeated_or_left_unstored(options, tmp_path):
    kafka, before = options.kafka, numbered("before", 7)
    with embedded_stack(options) as stack:
        [gateway] = stack.mqtt
        for client_id, filter in READERS.items():
            await subscribe_and_leave(gateway, client_id, filter)
        produce(new_producer(kafka), TOPICS.inbox, "a/setpoint", "old", retain="1")
        await receive(gateway, ["old"])
        stack.wait_ready("sink", SECONDS)
        async with peer(gateway) as publisher:
            await publisher.publish("a/setpoint", "new", 2, retain=True)
            await publish_all(publisher, "a/b", before, 2)
            await receive(gateway, ["new", *before])
            await publisher.publish("b", "last")
    assert archived(tmp_path / "archive") >= {"old", "new", *before, "last"}

    produce(new_producer(kafka), TOPICS.inbox, "a/b", "meanwhile")
    let_weeks_pass(kafka, kept=(TOPICS.inbox, TOPICS.session_requests, SHARE_TOPIC.name))
    with embedded_stack(options) as stack:
        await receive(stack.mqtt[0], ["meanwhile"])
        async with peer(stack.mqtt[0]) as client:
            await client.subscribe("a/setpoint")
            assert await client.payloads() == ["new"]
        stack.wait_ready("sink", SECONDS)
        await eventually(lambda: view_of(kafka).router()[0].disk, "the report of the disk", SECONDS)
        assert view_of(kafka).router()[0].disk.free_bytes > 0
        assert gaps_of(kafka) == {}


@pytest.mark.long
async def test_the_same_with_a_spool_integrations_and_delta(options, tmp_path):
    def with_spool(part):
        spool = ["--spool", str(tmp_path / "spool")] if part.name == "edge1" else []
        return replace(part, command=[*part.command, *spool])

    def copies():
        return list(RangeReader(kafka).records("copies", 0, 0, Offsets(kafka).end("copies")))

    kafka, posted, sent = options.kafka, [], []
    options = replace(
        options,
        edges=1,
        customize=with_spool,
        archive_format=ArchiveFormat.DELTA,
        message_store=f"sqlite:///{tmp_path}/messages.db",
        integrations=tmp_path / "integrations.toml",
    )
    with closing(await serve_batches(lambda payload: posted.append(payload.decode()), LOOPBACK, 0)) as server:
        options.integrations.write_text(INTEGRATIONS.format(port=server.sockets[0].getsockname()[1]))
        for run in ("before", "after"):
            with embedded_stack(options) as stack:
                stack.wait_ready("sink", SECONDS)
                produce(new_producer(kafka), "commands", "b", f"command {run}")
                async with peer(stack.mqtt[-1]) as publisher:
                    await publisher.publish("a/b", f"spooled {run}")
                sent.extend([f"command {run}", f"spooled {run}"])
                await eventually(
                    lambda: set(posted) == set(sent) and len(copies()) >= len(sent), run, SECONDS
                )
                assert gaps_of(kafka) == {}
            assert (sorted(posted), len(copies())) == (sorted(sent), len(sent))
            assert archived(tmp_path / "archive") >= set(sent)
            with closing(sqlite3.connect(tmp_path / "messages.db")) as database:
                rows = "".join(database.iterdump())
            assert [rows.count(message.encode().hex().upper()) for message in sent] == [1] * len(sent)
            let_weeks_pass(kafka, kept=(TOPICS.inbox, TOPICS.uplink("edge1")))


@pytest.mark.long
async def test_an_open_transaction_is_named_and_restarts_nothing(options):
    def warnings():
        return [problem.text for problem in problems(view_of(kafka)) if problem.kind != "format"]

    kafka = options.kafka
    with embedded_stack(replace(options, archive=None, persistence=False)) as stack:
        other = fencing_producer(kafka, "other", timeout_ms=600_000)
        async with peer(stack.mqtt[0]) as client:
            await client.subscribe("a")
            other.begin_transaction()
            for topic in (TOPICS.inbox, TOPICS.publishes):
                produce(other, topic, "a", "aborted")
            await client.publish("a", "held")
            await eventually(
                lambda: "".join(warnings()).count(" partition 0 at ") == 2, "the warning", SECONDS
            )
            assert len(warnings()) == 2
            other.abort_transaction(60)
            assert await client.payloads() == ["held"]
        await eventually(lambda: not warnings(), "the recovery")
        assert view_of(kafka).router()[0].restarts == 0
