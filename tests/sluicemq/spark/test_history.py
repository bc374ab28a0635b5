"""Reading an archive and then Kafka. The archive is written by hand, so that any Spark can run this."""

import json
import time
from datetime import UTC, datetime

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from confluent_kafka import TopicPartition

import sluicemq.spark as mqtt

pytestmark = pytest.mark.integration

HOUR_MS = 3_600_000
FIRST_MS = (int(time.time() * 1000) // HOUR_MS - 5) * HOUR_MS
_HEADERS = pa.list_(pa.struct([("key", pa.string()), ("value", pa.binary())]))
_VERSION_1 = pa.schema(
    {
        "topic": pa.string(),
        "partition": pa.int32(),
        "offset": pa.int64(),
        "timestamp": pa.timestamp("ms", "UTC"),
        "timestampType": pa.int32(),
        "key": pa.binary(),
        "value": pa.binary(),
        "headers": _HEADERS,
    }
)


@pytest.fixture
def archive(broker, tmp_path):
    """Messages 0 to 9 are in Kafka, two in each hour and one of them in each partition. 0 to 5 are archived."""
    place, entries = tmp_path / "archive #1", []
    for number in range(10):
        offset, partition = divmod(number, 2)
        at_ms, value = FIRST_MS + offset * HOUR_MS, b"%d" % number
        broker.producer.produce(broker.topics.publishes, value, b"s/a", partition, timestamp=at_ms)
        if number < 6:
            row = ("log", partition, offset, at_ms, 0, b"s/a", value, [])
            file = (
                place / f"{datetime.fromtimestamp(at_ms / 1000, UTC):date=%Y-%m-%d/hour=%H}/{number}.parquet"
            )
            file.parent.mkdir(parents=True, exist_ok=True)
            pq.write_table(
                pa.Table.from_pylist([dict(zip(_VERSION_1.names, row, strict=True))], _VERSION_1), file
            )
            entries.append(
                {"path": file.as_uri().replace("%3D", "="), "size": file.stat().st_size, "isDir": False}
            )
    broker.flush()
    for folder in ("_archive", "_spark_metadata"):
        (place / folder).mkdir()
    (details := place / "_archive" / "a-0.json").write_text(json.dumps({"positions": {0: 3, 1: 3}}))
    # A sink died before it could commit the next batch.
    (place / "_archive" / "b.intent").write_text(json.dumps({"added": ["date=1970-01-01/hour=00/6.parquet"]}))
    (place / "_archive" / "b-1.json").write_text(json.dumps({"positions": {0: 4, 1: 4}}))
    entries.insert(0, {"path": details.as_uri(), "size": 0, "isDir": True})
    rest = {"modificationTime": 0, "blockReplication": 1, "blockSize": 1 << 20, "action": "add"}
    lines = ["v1", *(json.dumps(entry | rest) for entry in entries)]
    (place / "_spark_metadata" / "0.compact").write_text("\n".join(lines))
    return place


def numbers(spark, archive, **options):
    return sorted(
        row.data for row in mqtt.read(spark, "s/+d", schema="int", archive=archive, **options).collect()
    )


def delete_before(broker, offset):
    wanted = [TopicPartition(broker.topics.publishes, partition, offset) for partition in (0, 1)]
    for deleted in broker.admin.delete_records(wanted).values():
        deleted.result()


def test_the_archive_continues_into_kafka(spark, broker, cluster, archive):
    delete_before(broker, 2)
    assert numbers(spark, archive, **cluster) == list(range(10))
    assert numbers(spark, archive) == list(range(6))
    assert mqtt.read(spark, archive=archive).dtypes == mqtt.read(spark, **cluster).dtypes
    middle = {"start": FIRST_MS + HOUR_MS, "end": FIRST_MS + 4 * HOUR_MS}
    assert numbers(spark, archive, **middle, **cluster) == list(range(2, 8))


@pytest.mark.long
def test_other_hours_are_not_opened(spark, archive):
    for file in archive.glob("*/*/[45].parquet"):
        file.write_bytes(b"\0" * file.stat().st_size)
    assert numbers(spark, archive, end=FIRST_MS + HOUR_MS + 1) == [0, 1, 2, 3]


@pytest.mark.long
def test_a_gap_is_an_error_if_the_range_needs_it(spark, broker, cluster, archive):
    delete_before(broker, 4)
    # Where the library cannot ask Kafka for its offsets, Spark's connector finds the gap. Spark 3.5 may lose its text.
    with pytest.raises(
        Exception, match=r"Kafka has deleted messages|Some data may have been lost|Job aborted"
    ):
        numbers(spark, archive, **cluster)
    assert numbers(spark, archive, end=FIRST_MS + HOUR_MS, **cluster) == [0, 1]


@pytest.mark.long
def test_an_archive_whose_messages_have_all_expired_continues_into_kafka(spark, cluster, archive):
    commit = archive / "_spark_metadata" / "0.compact"
    commit.write_text("\n".join(commit.read_text().splitlines()[:2]))
    assert numbers(spark, archive, start=FIRST_MS, **cluster) == [6, 7, 8, 9]


def test_another_folder_is_reported(spark, tmp_path):
    with pytest.raises(ValueError, match="has no archive"):
        mqtt.read(spark, archive=tmp_path)
