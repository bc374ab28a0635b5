"""The sinks survive backlogs that are larger than their heap, as `sluicemq up` starts them (I24)."""

import os
import sqlite3
import subprocess
from contextlib import closing

import pyarrow.dataset
import pytest
from confluent_kafka import Producer

from admin.stack.data_folder import DataFolder
from admin.stack.sink import Sinks, sink_part
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.record_sizes import LARGEST_PACKET_BYTES, LARGEST_RECORD_BYTES, sized_for
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.routing.broker import Broker

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

KIB = 1 << 10
HEADERS = encode_headers(PublishRecord("t", b"", "publisher", "gw1", 1))


@pytest.fixture
def broker(kafka, unique):
    broker = Broker(kafka.bootstrap, KafkaTopics(unique("t")))
    topics = [sized_for(topic, LARGEST_PACKET_BYTES) for topic in broker.topics.shared(4, 1)]
    broker.create(*topics)
    SettingsLog(kafka.bootstrap, broker.topics).write_version()
    broker.producer = Producer(
        {"bootstrap.servers": kafka.bootstrap, "message.max.bytes": LARGEST_RECORD_BYTES}
    )
    yield broker
    broker.delete(*(topic.name for topic in topics))


def write(broker, topic, sizes, record, **options):
    unsent = 0
    for number, size in enumerate(sizes):
        broker.producer.produce(topic, os.urandom(size), **record(number), **options)
        if (unsent := unsent + size) >= LARGEST_PACKET_BYTES:
            broker.flush()
            unsent = 0
    broker.flush()


def catch_up(broker, folder, sinks, packet_bytes=LARGEST_PACKET_BYTES):
    options = ("--topic-prefix", broker.topics.prefix, "--trigger", "available-now")
    part = sink_part(DataFolder(folder, lock=-1), broker.bootstrap, sinks, options, packet_bytes=packet_bytes)
    done = subprocess.run(part.command, env=os.environ | part.environment, capture_output=True, text=True)
    output = done.stdout + done.stderr
    assert done.returncode == 0, output[-3_000:]
    assert "ERROR" not in output, output[-3_000:]
    return output


def selected(database, query):
    """The file's size would leave out what is still in the write-ahead log."""
    with closing(sqlite3.connect(database)) as connection:
        return connection.execute(query).fetchone()[0]


@pytest.mark.parametrize(
    "sizes",
    [[1_000 * KIB] * 700 + [64 * KIB] * 15_000 + [LARGEST_PACKET_BYTES] * 32, [LARGEST_PACKET_BYTES] * 8],
    ids=["on workers", "few records"],
)
def test_the_session_sink(broker, tmp_path, sizes):
    def record(number):
        routed = [("topic", b"t"), ("id", b"0:0"), ("filter", b"t")]
        return {"key": f"device{number}", "headers": [*HEADERS, *routed], "partition": number % 4}

    write(broker, broker.topics.persisted, sizes, record)
    output = catch_up(broker, tmp_path, Sinks(store=f"sqlite:///{tmp_path}/store.db"), KIB * KIB)
    assert f"after reading {len(sizes):,} records" in output
    size = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
    assert selected(tmp_path / "store.db", size) > sum(sizes)
    (tmp_path / "store.db").unlink()


def test_the_message_sink(broker, tmp_path):
    def record(number):
        return {"key": "t", "headers": HEADERS, "partition": number % 4}

    write(broker, broker.topics.publishes, [LARGEST_PACKET_BYTES] * 32, record)
    catch_up(broker, tmp_path, Sinks(message_store=f"sqlite:///{tmp_path}/messages.db"))
    stored = selected(tmp_path / "messages.db", "SELECT sum(length(payload)) FROM message")
    assert stored == 32 * LARGEST_PACKET_BYTES


def test_the_archive(broker, tmp_path):
    """Parquet estimates from the small rows when to check its buffers next."""
    sizes = [10] * 500 + [LARGEST_PACKET_BYTES] * 80
    write(
        broker, broker.topics.publishes, sizes, lambda n: {"key": "t", "headers": HEADERS, "partition": n % 2}
    )
    catch_up(broker, tmp_path, Sinks(archive=str(tmp_path / "archive")))
    assert pyarrow.dataset.dataset(tmp_path / "archive").count_rows() == len(sizes)


def test_the_compaction_of_messages_that_compress_well(broker, tmp_path):
    """Their files are small. A one-off run with a retention tidies first."""
    archive, hours_ago = tmp_path / "archive", epoch_ms() - 3 * 3_600_000
    for number in range(1_200):
        payload = (b"%d" % number).ljust(KIB * KIB)
        broker.producer.produce(broker.topics.publishes, payload, "t", number % 2, timestamp=hours_ago)
        broker.flush()
    for _ in range(2):
        catch_up(broker, tmp_path, Sinks(archive=str(archive), archive_keep_days=30), KIB * KIB)
    assert 1_200 in [file.count_rows() for file in pyarrow.dataset.dataset(archive).get_fragments()]
