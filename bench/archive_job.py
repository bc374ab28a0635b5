"""A Spark job that archives a backlog and copies it into plain Parquet, in turn, in one JVM.

Run by spark-submit (bench.benches.archive); arguments: bootstrap, a folder for what is written, the file for the
result, rounds, the Kafka topic prefix, and the archive's format. Both read with the same options; the copy is Spark's
own file sink.
"""

from __future__ import annotations

import json
import shutil
import sys
import time
from pathlib import Path

from pyspark.sql import SparkSession

from contracts.kafka_topics import KafkaTopics
from sinks.archive.job import OFFSETS_PER_BATCH, SPARK_SETTINGS, Settings, supervised
from sinks.log import log_ends, stream_log
from sluicemq.formats.archive import DELTA_SETTINGS, RAW_COLUMNS, ArchiveFormat


def copy(spark: SparkSession, bootstrap: str, topic: str, directory: Path) -> float:
    """Copy the raw records with Spark's file sink; returns seconds."""
    began_at = time.monotonic()
    starts = dict.fromkeys(log_ends(bootstrap, topic))
    records = stream_log(spark, bootstrap, topic, starts, OFFSETS_PER_BATCH).select(*RAW_COLUMNS)
    writer = records.writeStream.format("parquet").option("checkpointLocation", str(directory / "checkpoint"))
    writer.trigger(availableNow=True).start(str(directory / "copied")).awaitTermination()
    return time.monotonic() - began_at


def archive(spark: SparkSession, bootstrap: str, topics: KafkaTopics, directory: Path, form: str) -> float:
    """The archive, from an empty folder to its last commit; seconds."""
    began_at = time.monotonic()
    settings = Settings(
        bootstrap, str(directory / "archive"), topics, "available-now", format=ArchiveFormat(form)
    )
    supervised(spark, settings, lambda: None).run()
    return time.monotonic() - began_at


def main(bootstrap: str, folder: str, output: str, rounds: str, prefix: str, form: str) -> None:
    """Measure both, after one round that warms up the JVM and the page cache."""
    needs = {**SPARK_SETTINGS, **DELTA_SETTINGS} if form == ArchiveFormat.DELTA else SPARK_SETTINGS
    spark = SparkSession.builder.appName("sluicemq-bench").config(map=needs).getOrCreate()
    spark.sparkContext.setLogLevel("ERROR")
    topics = KafkaTopics(prefix)
    measured: dict[str, list[float]] = {"copy": [], "archive": []}
    rows = set()
    for number in range(int(rounds) + 1):
        directory = Path(folder) / str(number)
        # Alternate the order, because each run pays for the garbage of the previous one.
        for name in sorted(measured, reverse=number % 2 == 0):
            seconds = (
                copy(spark, bootstrap, topics.publishes, directory)
                if name == "copy"
                else archive(spark, bootstrap, topics, directory, form)
            )
            if number:
                measured[name].append(seconds)
        rows.add(spark.read.parquet(str(directory / "copied")).count())
        rows.add(spark.read.format(form).load(str(directory / "archive")).count())
        shutil.rmtree(directory)
    if len(rows) != 1:
        raise RuntimeError(f"not all rounds wrote the same number of rows: {sorted(rows)}")
    Path(output).write_text(json.dumps(measured))
    spark.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
