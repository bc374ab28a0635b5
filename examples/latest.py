"""Keeps each device's latest reading in PostgreSQL or Delta Lake, even after a kill -9.

    spark-submit examples/latest.py localhost:9092 checkpoints/latest postgresql://user@host/database
    spark-submit --packages io.delta:delta-spark_4.3_2.13:4.5.0 examples/latest.py localhost:9092 checkpoints/lake lake

In:   sensors/DEVICE/temp   {"time": "2026-12-01T10:00:05Z", "celsius": 31.5}
Out:  that device's row of the table `latest`, or of the Delta table in that folder. An unreadable payload is skipped.
"""

import sys
from collections.abc import Iterable
from pathlib import Path

from pyspark.sql import DataFrame, Row
from pyspark.sql import functions as F

import sluicemq.spark as mqtt

TOPICS, SCHEMA = "sensors/+device/temp", "time timestamp, celsius double"
# A device's messages are in one partition, unless the cluster has grown between them.
IS_NEWER = """CASE WHEN latest.kafka_partition = excluded.kafka_partition
    THEN latest.kafka_offset < excluded.kafka_offset ELSE latest.received < excluded.received END"""
CREATE = """CREATE TABLE IF NOT EXISTS latest (device text PRIMARY KEY, time timestamptz, celsius double precision,
    received timestamptz, kafka_partition int, kafka_offset bigint)"""
UPSERT = """INSERT INTO latest VALUES (%s, to_timestamp(%s), %s, to_timestamp(%s), %s, %s) ON CONFLICT (device)
    DO UPDATE SET (time, celsius, received, kafka_partition, kafka_offset) =
    (excluded.time, excluded.celsius, excluded.received, excluded.kafka_partition, excluded.kafka_offset)
    WHERE {is_newer}"""
MERGE = """MERGE INTO delta.`{folder}` AS latest USING excluded ON latest.device = excluded.device
    WHEN MATCHED AND {is_newer} THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"""
DELTA = {
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
}

kafka, checkpoint, target = sys.argv[1:]
is_postgresql = target.startswith(("postgresql://", "postgres://"))
folder = target if "://" in target else str(Path(target).absolute())
spark = mqtt.session("latest", {"spark.sql.session.timeZone": "UTC", **({} if is_postgresql else DELTA)})


def latest_of(messages: DataFrame) -> DataFrame:
    """One row for each device."""
    place = "timestamp AS received, partition AS kafka_partition, offset AS kafka_offset"
    row = f"struct(device, data.time, data.celsius, {place}) AS row"
    readings = messages.where("NOT malformed").selectExpr("device", "partition", row)
    in_partitions = readings.groupBy("device", "partition").agg(
        F.max_by("row", "row.kafka_offset").alias("row")
    )
    return in_partitions.groupBy("device").agg(F.max_by("row", "row.received").alias("row")).select("row.*")


def upsert(rows: Iterable[Row]) -> None:
    """Write a task's rows to PostgreSQL."""
    with psycopg.connect(target) as connection:
        connection.cursor().executemany(UPSERT.format(is_newer=IS_NEWER), rows)


def store(messages: DataFrame, _batch_id: int | None = None) -> None:
    """After a crash, Spark repeats its last batch. Only a newer reading replaces a row, so that changes nothing."""
    latest = latest_of(messages)
    if is_postgresql:
        # As Unix seconds, because PySpark's datetimes have no time zone.
        seconds = {name: latest[name].cast("double") for name in ("time", "received")}
        latest.withColumns(seconds).foreachPartition(upsert)
    else:
        latest.createOrReplaceTempView("excluded")
        latest.sparkSession.sql(MERGE.format(folder=folder, is_newer=IS_NEWER))


retained = mqtt.retained(spark, TOPICS, kafka=kafka, schema=SCHEMA)
if is_postgresql:
    import psycopg

    with psycopg.connect(target) as connection:
        connection.execute(CREATE)
else:
    latest_of(retained).limit(0).write.format("delta").mode("ignore").save(folder)
store(retained)  # A device may have been silent for longer than Kafka keeps its messages.

readings = mqtt.read_stream(spark, TOPICS, kafka=kafka, schema=SCHEMA, start="earliest")
writer = readings.writeStream.foreachBatch(store).option("checkpointLocation", checkpoint)
writer.trigger(processingTime="5 seconds").start().awaitTermination()
