"""The Parquet archive on a real Kafka: exactly-once and hourly partitioning, with crashes and concurrent readers."""

import json
import os
import signal
import time
from collections.abc import Iterable
from pathlib import Path

import duckdb
import pyarrow.dataset as ds  # type: ignore[import-untyped]
import pyarrow.parquet as pq
import pytest
from pyspark.sql import DataFrame, SparkSession

import sluicemq.spark as mqtt
from sinks.archive.commits import Commits, DataFile
from sinks.archive.compaction import CompactionSettings, compact_hours
from sinks.archive.folder import AlreadyExistsError, Folder
from sinks.archive.job import Settings, supervised
from sinks.archive.parquet import ParquetArchive
from sinks.archive.retention import expire_hours
from sinks.errors import SinkFailedError
from sinks.supervision import Supervisor
from sluicemq.contracts import publish_record
from sluicemq.formats.archive import PARTITION_COLUMNS, PLAIN_COLUMNS, RAW_COLUMNS
from sluicemq.replay.replay import Replay
from tests.job_process import kill_jvm
from tests.sinks.process import sink_process, wait_until_started
from tests.sinks.publishes import FIRST_MS, HOUR_MS, Publishes

pytestmark = pytest.mark.integration

TIMEOUT = 150.0
YEAR = 365 * 86_400
AT_ONCE = CompactionSettings(settle_seconds=0, grace_seconds=0)


def archive_all(spark: SparkSession, publishes: Publishes, place: Path, **options) -> Supervisor:
    """Archive the log up to its current end."""
    settings = Settings(publishes.bootstrap, str(place), publishes.topics, "available-now", **options)
    supervisor = supervised(spark, settings, lambda: None)
    supervisor.run()
    return supervisor


def rows(frame: DataFrame | ds.Dataset) -> list[tuple[int, int, bytes]]:
    """Partition, offset, value; in order."""
    if isinstance(frame, DataFrame):
        found = [tuple(row) for row in frame.select("partition", "offset", "value").collect()]
    else:
        table = frame.to_table(columns=["partition", "offset", "value"])
        found = list(zip(*(column.to_pylist() for column in table.columns), strict=True))
    return sorted((partition, offset, bytes(value)) for partition, offset, value in found)


def files(place: Path) -> list[Path]:
    return sorted(place.glob("date=*/hour=*/*.parquet"))


def commits_of(spark: SparkSession, place: Path) -> tuple[Folder, Commits]:
    folder = Folder(spark, str(place))
    return folder, Commits(folder)


def test_each_message_is_archived_once_in_its_hour(
    spark: SparkSession, publishes: Publishes, tmp_path: Path
) -> None:
    place = tmp_path / "archive #1"
    for hour in range(3):
        publishes.publish(30, at_ms=FIRST_MS + hour * HOUR_MS)
        archive_all(spark, publishes, place)
    archive_all(spark, publishes, place)  # there is nothing new
    found = spark.read.parquet(str(place))
    assert rows(found) == sorted(publishes.written)
    assert found.columns == [*RAW_COLUMNS, *PLAIN_COLUMNS, *PARTITION_COLUMNS]
    hours = {(str(row.date), row.hour) for row in found.select("date", "hour").distinct().collect()}
    first = time.gmtime(FIRST_MS / 1_000)
    assert (time.strftime("%Y-%m-%d", first), first.tm_hour) in hours
    assert len(hours) == 3
    row = found.where("partition = 0").orderBy("offset").first()
    assert row is not None
    assert row.topic == publishes.topics.publishes
    headers = [(header.key, bytes(header.value)) for header in row.headers]
    assert publish_record.decode(bytes(row.key), bytes(row.value), headers).client_id == "publisher"
    assert int(row.timestamp.timestamp() * 1_000) == FIRST_MS
    # A reader that ignores the commit log sees the same rows.
    assert rows(ds.dataset(place, format="parquet", partitioning="hive")) == sorted(publishes.written)


@pytest.mark.long
def test_compaction_does_not_affect_readers(
    spark: SparkSession, publishes: Publishes, tmp_path: Path
) -> None:
    for _ in range(3):
        publishes.publish(40)
        publishes.publish(5, at_ms=FIRST_MS + HOUR_MS)
        archive_all(spark, publishes, tmp_path)
    before = files(tmp_path)
    reading = spark.read.parquet(str(tmp_path))
    folder, commits = commits_of(spark, tmp_path)
    assert compact_hours(spark, folder, commits, AT_ONCE) == len(before) > 6
    assert rows(reading) == rows(spark.read.parquet(str(tmp_path))) == sorted(publishes.written)
    assert len(commits.latest().files) == 2
    assert compact_hours(spark, folder, commits, AT_ONCE) == 0
    deleted = commits.clean(grace_seconds=0)
    assert {tmp_path / path for path in deleted} == set(before)
    assert len(files(tmp_path)) == 2
    # More messages arrive, some late, and deleted files leave the commit log.
    publishes.publish(10)
    archive_all(spark, publishes, tmp_path)
    publishes.publish(10)
    archive_all(spark, publishes, tmp_path)
    assert compact_hours(spark, folder, commits, AT_ONCE, deleted) > 1
    assert deleted.isdisjoint(commits.latest().left_out)
    commits.clean(grace_seconds=0)
    assert rows(spark.read.parquet(str(tmp_path))) == sorted(publishes.written)
    assert rows(ds.dataset(tmp_path, format="parquet", partitioning="hive")) == sorted(publishes.written)


def test_files_of_version_1_are_read_beside_new_ones_until_compaction_converts_them(
    spark: SparkSession, publishes: Publishes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def plain():
        found = duckdb.read_parquet(f"{tmp_path}/date=*/*/*.parquet", union_by_name=True)
        return sorted(
            (int(value), *rest)
            for value, *rest in found.project("value, mqtt_topic, client_id, qos").fetchall()
        )

    publishes.publish(10)
    with monkeypatch.context() as patched:
        patched.setattr("sinks.archive.records.PLAIN_COLUMNS", ())
        archive_all(spark, publishes, tmp_path)
    assert all(pq.read_schema(file).names == list(RAW_COLUMNS) for file in files(tmp_path))
    publishes.publish(10)
    archive_all(spark, publishes, tmp_path)
    publishes.publish(10)
    decoded = [(number, f"t/{number % 7}", "publisher", 1) for number in range(30)]
    assert plain() == [(number, None, None, None) for number in range(10)] + decoded[10:20]
    cluster = {"kafka": publishes.bootstrap, "topic_prefix": publishes.topics.prefix}
    history = mqtt.read(spark, schema="int", archive=tmp_path, **cluster)
    assert sorted(history.select("data", "topic", "client_id", "qos").collect()) == decoded
    folder, commits = commits_of(spark, tmp_path)
    compact_hours(spark, folder, commits, AT_ONCE)
    documented = (Path(__file__).parents[3] / "docs/sinks.md").read_text().split("```sql")[1].split("```")[0]
    with duckdb.connect() as database:  # while the replaced files are still there
        assert sum(row[1] for row in database.sql(documented.replace("DIR", str(tmp_path))).fetchall()) == 20
    commits.clean(grace_seconds=0)
    assert plain() == decoded[:20]


@pytest.mark.long
def test_filtered_and_expired_messages_do_not_return(spark, publishes, tmp_path, monkeypatch, caplog):
    replay = Replay(spark, publishes.bootstrap, publishes.topics, archive=str(tmp_path))
    publishes.publish(7)
    archive_all(spark, publishes, tmp_path, filters=("other/#",))
    assert rows(replay.messages()) == list((tmp_path / "_staging").iterdir()) == []
    publishes.publish(7)
    publishes.publish(7, at_ms=int(time.time() * 1_000) - 23 * HOUR_MS)
    with monkeypatch.context() as patched:  # as if the files were written long ago
        patched.setattr("sinks.archive.staging.DataFile", lambda path, size, _: DataFile(path, size, 0))
        archive_all(spark, publishes, tmp_path, filters=("t/1", "+/1", "+/2"))
    assert sorted(int(value) for _, _, value in rows(replay.messages())) == [8, 9, 15, 16]
    publishes.publish(1, at_ms=int(time.time() * 1_000))
    caplog.set_level("INFO", "sinks")
    archive_all(spark, publishes, tmp_path, filters=("other/#",), keep_days=1)
    commits_of(spark, tmp_path)[1].clean(grace_seconds=0)
    assert len(list(tmp_path.glob("date=*"))) == 1
    assert time.strftime("date=%Y-%m-%d/hour=%H", time.gmtime(FIRST_MS / 1_000)) in caplog.text
    publishes.publish(1)
    history = mqtt.read(
        spark, archive=tmp_path, kafka=publishes.bootstrap, topic_prefix=publishes.topics.prefix
    )
    assert sorted(int(row.payload) for row in history.select("payload").collect()) == [15, 16, 22]


def test_a_wrong_clock_expires_nothing(spark, publishes, tmp_path, monkeypatch):
    now = time.time()
    publishes.publish(7, at_ms=int(now * 1_000))
    publishes.publish(7)  # from a gateway whose clock is behind
    archive_all(spark, publishes, tmp_path)
    _, commits = commits_of(spark, tmp_path)
    before = commits.latest()
    monkeypatch.setattr(time, "time", lambda: now + YEAR)
    archive_all(spark, publishes, tmp_path, keep_days=90, compaction=CompactionSettings(target_bytes=1))
    assert commits.latest() == before  # the empty batch has made no commit either


def test_files_are_kept_for_their_grace_period_by_every_clock(spark, tmp_path):
    folder, commits = commits_of(spark, tmp_path)
    replaced = DataFile("date=1970-01-01/hour=00/replaced.parquet", 0, 0)
    folder.create(replaced.path, "")
    commits.commit(commits.latest(), commits.announce([]), [replaced.path], {0: 1})
    folder.create("_staging/running/0.parquet", "")
    for file in tmp_path.glob("_*/**/*"):  # the file server is behind
        os.utime(file, (time.time() - YEAR,) * 2)
    commits.clean(grace_seconds=3_600)
    assert (tmp_path / "_staging/running/0.parquet").exists()
    ahead = CompactionSettings(clock=lambda: time.time() + YEAR)
    ParquetArchive(spark, str(tmp_path), ahead).compact(time.time())
    assert (tmp_path / replaced.path).exists()
    ParquetArchive(spark, str(tmp_path), ahead).compact(time.time() + 3_601)
    assert not (tmp_path / replaced.path).exists()


def test_an_expiry_survives_a_concurrent_batch_and_a_crash(spark, tmp_path, monkeypatch):
    folder, commits = commits_of(spark, tmp_path)
    other, announce, delete = Commits(folder), commits.announce, folder.delete

    def append(hour, offset):
        file = DataFile(f"date=1970-01-01/hour={hour:02}/{offset}.parquet", 0, 0)
        folder.create(file.path, "")
        other.commit(other.latest(), other.announce([file]), positions={0: offset})
        return file

    def overtaken(added):
        monkeypatch.undo()
        append(0, 3)
        return announce(added)

    def crash(path):
        delete(path)
        raise OSError("killed")

    append(0, 1)
    kept = append(1, 2)
    monkeypatch.setattr(commits, "announce", overtaken)
    expire_hours(commits, 2 * 3_600 - 1)
    commits.clean(grace_seconds=3_600)
    assert len(files(tmp_path)) == 3  # for running readers
    monkeypatch.setattr(folder, "delete", crash)
    with pytest.raises(OSError, match="killed"):
        commits.clean(grace_seconds=0)
    _, restarted = commits_of(spark, tmp_path)
    assert (restarted.latest().files, restarted.latest().positions) == ((kept,), {0: 3})
    restarted.clean(grace_seconds=0)
    assert list(tmp_path.glob("date=*/*")) == [tmp_path / kept.hour]
    assert files(tmp_path) == [tmp_path / kept.path]


@pytest.mark.long
def test_an_unsettled_hour_is_not_compacted(
    spark: SparkSession, publishes: Publishes, tmp_path: Path
) -> None:
    for _ in range(2):
        publishes.publish(10)
        archive_all(spark, publishes, tmp_path)
    folder, commits = commits_of(spark, tmp_path)
    during = CompactionSettings(settle_seconds=600, clock=lambda: FIRST_MS / 1_000 + 3_600 + 599)
    assert compact_hours(spark, folder, commits, during) == 0
    late = CompactionSettings(settle_seconds=600, clock=lambda: FIRST_MS / 1_000 + 3_600 + 600)
    assert compact_hours(spark, folder, commits, late) > 0


@pytest.mark.long
def test_uncommitted_files_are_deleted(
    spark: SparkSession, publishes: Publishes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    publishes.publish(20)
    archive_all(spark, publishes, tmp_path)
    publishes.publish(20)

    def die(*_: object, **__: object) -> None:
        raise OSError("the folder is gone")

    with monkeypatch.context() as patched:
        patched.setattr(Commits, "commit", die)  # all files are at their places then
        patched.setattr("sinks.supervision.MAX_FAILURES", 0)
        with pytest.raises(SinkFailedError, match="the folder is gone"):
            archive_all(spark, publishes, tmp_path)
    assert len(rows(spark.read.parquet(str(tmp_path)))) == 20
    archive_all(spark, publishes, tmp_path)
    assert rows(spark.read.parquet(str(tmp_path))) == sorted(publishes.written)
    _, commits = commits_of(spark, tmp_path)
    assert len(files(tmp_path)) > len(commits.latest().files)
    commits.clean(grace_seconds=3_600)
    assert len(files(tmp_path)) > len(commits.latest().files)  # its writer may still be about to commit
    commits.clean(grace_seconds=0)
    assert rows(ds.dataset(tmp_path, format="parquet", partitioning="hive")) == sorted(publishes.written)


def test_a_listing_is_complete_while_other_files_are_deleted(spark: SparkSession, tmp_path: Path) -> None:
    folder = Folder(spark, str(tmp_path))
    for number in range(20):
        folder.create(f"log/{number}.compact", "")
    listing = folder.list("log")
    first = next(listing).path
    kept, *deleted = sorted({f"log/{number}.compact" for number in range(20)} - {first})
    for path in deleted:
        (tmp_path / path).unlink()
    assert kept in {found.path for found in listing}


@pytest.mark.long
def test_a_conflicting_commit_is_rejected(spark: SparkSession, tmp_path: Path) -> None:
    _, commits = commits_of(spark, tmp_path)
    first = commits.commit(commits.latest(), commits.announce([]), positions={0: 5})
    with pytest.raises(AlreadyExistsError):
        commits.commit(first.__class__(), commits.announce([]), positions={0: 7})
    assert commits.latest().positions == {0: 5}
    for number in range(30):
        commits.commit(commits.latest(), commits.announce([]), positions={0: 6 + number})
    commits.clean(grace_seconds=0)
    assert commits.latest().positions == {0: 35}
    assert len(list((tmp_path / "_spark_metadata").glob("*.compact"))) == 10
    assert len(list((tmp_path / "_archive").glob("*.json"))) == 10


def wait_for(place: Path, ends: Iterable[tuple[int, int]]) -> None:
    """Wait for a commit to reach the target, polling its file because the job is another process."""
    until = time.monotonic() + TIMEOUT
    while True:
        numbers = sorted(int(path.stem) for path in (place / "_spark_metadata").glob("[0-9]*.compact"))
        positions = {}
        if numbers:
            lines = (place / "_spark_metadata" / f"{numbers[-1]}.compact").read_text().splitlines()
            details = place / "_archive" / json.loads(lines[1])["path"].rpartition("/")[2]
            positions = json.loads(details.read_text())["positions"]
        if all(positions.get(str(partition), 0) >= end for partition, end in ends):
            return
        assert time.monotonic() < until, positions
        time.sleep(0.05)  # no change notification, so poll


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_kill_causes_no_loss_or_duplicates(
    spark: SparkSession, publishes: Publishes, tmp_path: Path
) -> None:
    place = tmp_path / "archive"
    arguments = ["--kafka", publishes.bootstrap, "--topic-prefix", publishes.topics.prefix]
    arguments += ["--archive", str(place), "--interval-ms", "10", "--settle-seconds", "0"]
    with sink_process("sinks.archive.job", arguments, tmp_path, {}) as process:
        wait_until_started(process)
        for _ in range(20):
            publishes.publish(100)
        wait_for(place, [(0, 1)])
        for number in range(20):
            publishes.publish(50, at_ms=FIRST_MS + number % 3 * HOUR_MS)
        kill_jvm(process)  # batches follow one another without a pause, so it dies within one
    publishes.publish(100)
    with sink_process("sinks.archive.job", arguments, tmp_path, {}) as process:
        wait_until_started(process)
        wait_for(place, publishes.ends().items())
        process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0
    assert rows(spark.read.parquet(str(place))) == sorted(publishes.written)
    folder, commits = commits_of(spark, place)
    compact_hours(spark, folder, commits, AT_ONCE)
    commits.clean(grace_seconds=0)
    assert rows(ds.dataset(place, format="parquet", partitioning="hive")) == sorted(publishes.written)


def test_a_new_local_archive_is_closed_to_other_users(spark: SparkSession, tmp_path: Path) -> None:
    Folder(spark, str(tmp_path / "new" / "archive"))
    assert (tmp_path / "new" / "archive").stat().st_mode & 0o707 == 0o700
