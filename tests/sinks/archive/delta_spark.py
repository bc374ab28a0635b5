"""Inspects a Delta archive in a separate process, because the tests' Spark session lacks Delta Lake.

`python delta_spark.py KAFKA PREFIX PLACE` prints one JSON object. It appends to the archive.
"""

import json
import sys
import time
from collections.abc import Mapping
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession

import sluicemq.spark as mqtt
from sinks.archive.compaction import CompactionSettings
from sinks.archive.delta import DeltaArchive
from sinks.errors import PositionLostError
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.archive import DELTA_LOG, DELTA_SETTINGS, PLAIN_COLUMNS
from sluicemq.replay.replay import Replay

_VACUUM = "vacuum"


class BelatedArchive(DeltaArchive):
    """A second writer that read the offsets just before the first writer's commit."""

    stood: Mapping[int, int] | None = None

    def positions(self) -> dict[int, int]:
        """Stale offsets on the first call, current ones afterwards."""
        stood, self.stood = self.stood, None
        return self.positions_now() if stood is None else dict(stood)

    def positions_now(self) -> dict[int, int]:
        """The current offsets."""
        return super().positions()


def received(replay: Replay) -> list[tuple[int, int]]:
    """Partition and offset of what a new subscriber of one topic would have got."""
    table = replay.table(add=[{"client_id": "new", "filter": "t/3", "node": "n9"}])
    explained = replay.explain(replay.messages(), table).where("client_id = 'new'")
    return sorted((row.partition, row.offset) for row in explained.collect())


def write_twice(spark: SparkSession, place: str) -> tuple[int, bool]:
    """Race two writers from the same offsets; returns the rows added and whether the second detected the conflict."""
    first = DeltaArchive(spark, place, CompactionSettings())
    second = BelatedArchive(spark, place, CompactionSettings())

    def archive() -> DataFrame:
        return spark.read.format("delta").load(place)

    before, records = archive().count(), archive().limit(3).localCheckpoint()
    second.stood = begins = first.positions()
    ends = {**begins, 0: begins[0] + 3}
    first.append(records, begins, ends)
    try:
        second.append(records, begins, {**ends, 0: ends[0] + 1})
    except PositionLostError:
        return archive().count() - before, True
    return archive().count() - before, False


def vacuum_tasks(spark: SparkSession, place: str) -> int:
    """The task count of the largest compaction or cleanup stage."""
    context = spark.sparkContext
    context.setJobGroup(_VACUUM, "")
    DeltaArchive(spark, place, CompactionSettings()).compact(time.time())
    tracker = context.statusTracker()
    jobs = [tracker.getJobInfo(job) for job in tracker.getJobIdsForGroup(_VACUUM)]
    stages = [tracker.getStageInfo(stage) for job in jobs if job for stage in job.stageIds]
    return max(stage.numTasks for stage in stages if stage)


def extend_version_1(spark: SparkSession, place: str) -> list[int]:
    """Append to a table without the plain columns; returns the rows that `read` finds, and those that have them."""
    records = spark.read.format("delta").load(place).limit(3).localCheckpoint()
    old = DeltaArchive(spark, f"{place}-old", CompactionSettings())
    old.append(records.drop(*PLAIN_COLUMNS), {}, {0: 1, 1: 1})
    old.append(records, old.positions(), {0: 10**9, 1: 10**9})
    table = spark.read.format("delta").load(f"{place}-old")
    return [mqtt.read(spark, archive=f"{place}-old").count(), table.where("mqtt_topic IS NOT NULL").count()]


def expire(spark: SparkSession, place: str) -> list[object]:
    """Expire one of two hours after an empty batch; returns the other, and the offsets once no batch is in the log."""
    spark.conf.set("spark.databricks.delta.properties.defaults.checkpointInterval", "2")
    date = "IF(id = 0, DATE'1970-01-01', DATE'2999-01-01') AS date"
    records = spark.range(2).selectExpr("id", date, "'0' || id AS hour")
    archive = DeltaArchive(spark, place, CompactionSettings())
    archive.append(records, {}, {0: 2})
    archive.append(records.where("id > 5"), {0: 2}, {0: 5})
    archive.expire(time.time() + 1)
    for version in (0, 1):  # as Delta does after 30 days
        Path(place, DELTA_LOG, f"{version:020}.json").unlink()
    return [[row.hour for row in spark.read.format("delta").load(place).collect()], archive.positions()]


def main(kafka: str, prefix: str, place: str) -> None:
    """Run the checks and print their results."""
    spark = SparkSession.builder.config(map=dict(DELTA_SETTINGS)).getOrCreate()
    spark.sparkContext.setLogLevel("OFF")
    seen = received(Replay(spark, kafka, KafkaTopics(prefix), archive=place))
    rows, told = write_twice(spark, place)
    tasks = vacuum_tasks(spark, place)
    topics = extend_version_1(spark, place)
    found = {"received": seen, "rows": rows, "told": told, "tasks": tasks, "topics": topics}
    sys.stdout.write(json.dumps(found | {"expired": expire(spark, f"{place}-expiring")}) + "\n")
    spark.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
