"""Puts Delta archives through faults in a separate process, because the tests' Spark session lacks Delta Lake.

`python delta_faults.py PLACE` prints one JSON object: each case's result, or its error.
"""

import json
import os
import sys
import time
from contextlib import suppress
from pathlib import Path

from pyspark.sql import SparkSession

from sinks.archive.compaction import CompactionSettings
from sinks.archive.delta import DeltaArchive
from sinks.errors import PositionLostError
from sluicemq.formats.archive import DELTA_POSITIONS, DELTA_SETTINGS

YEAR = 365 * 86_400


def records(spark, begin, end):
    return spark.range(begin, end, 1, 1).selectExpr("id", "DATE'1970-01-01' AS date", "'00' AS hour")


def ids(spark, place):
    return sorted(row.id for row in spark.read.format("delta").load(place).collect())


def append_as_0_3_0(spark, place, begin, end):
    """The commit of that release, after its check of the offsets."""
    told = json.dumps({DELTA_POSITIONS: {0: end}})
    writer = records(spark, begin, end).write.format("delta").mode("append").partitionBy("date", "hour")
    writer.options(userMetadata=told, txnAppId="sluicemq-archive", txnVersion=str(begin)).save(place)


def append(spark, place, begin, end, overtaken_by=lambda: None):
    """Another writer may commit between the check of the offsets and the write."""
    archive, waiting = DeltaArchive(spark, place, CompactionSettings()), [overtaken_by]

    def positions():
        found = DeltaArchive.positions(archive)
        if waiting:
            waiting.pop()()
        return found

    archive.positions = positions
    archive.append(records(spark, begin, end), {0: begin}, {0: end})


def stuck(spark, place):
    """Writers of both releases race on a table whose version an empty batch has used up."""
    append_as_0_3_0(spark, place, 0, 0)
    with suppress(PositionLostError):
        append(spark, place, 0, 3, overtaken_by=lambda: append(spark, place, 0, 1))
    append_as_0_3_0(spark, place, 0, 2)
    append(spark, place, 1, 3)  # a batch of one record has used up this version too
    with suppress(PositionLostError):
        append(spark, place, 3, 6, overtaken_by=lambda: append_as_0_3_0(spark, place, 3, 4))
    return ids(spark, place)


def misdated(spark, place):
    """The rows left of an old hour that was written just now."""
    archive = DeltaArchive(spark, place, CompactionSettings())
    archive.append(records(spark, 0, 2), {}, {0: 2})
    archive.expire(time.time() - 86_400)
    kept = ids(spark, place)
    return [kept, archive.expire(time.time() + 1), ids(spark, place)]


def vacuum(spark, place):
    """Whether an uncommitted file outlives a clock that is ahead of Kafka, one ahead of the files, and a right one."""
    now = time.time()
    append_as_0_3_0(spark, place, 0, 1)
    (file := Path(place, "uncommitted.parquet")).touch()
    os.utime(file, (now - YEAR, now - YEAR))
    found = []
    for clock, kafka in ((now, now - YEAR), (now + YEAR, now + YEAR), (now, now)):
        DeltaArchive(spark, place, CompactionSettings(clock=lambda at=clock: at)).compact(kafka)
        found.append(file.exists())
    return found


def main(place):
    settings = {"spark.databricks.delta.snapshotPartitions": "1", "spark.sql.shuffle.partitions": "1"}
    spark = SparkSession.builder.config(map={**DELTA_SETTINGS, **settings}).getOrCreate()
    spark.sparkContext.setLogLevel("OFF")
    found = {}
    for case in (stuck, misdated, vacuum):
        try:
            found[case.__name__] = case(spark, f"{place}/{case.__name__}")
        except Exception as error:
            found[case.__name__] = repr(error)[:500]
    sys.stdout.write(json.dumps(found) + "\n")
    spark.stop()


if __name__ == "__main__":
    main(sys.argv[1])
