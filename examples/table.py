"""Streams typed readings into PostgreSQL or Delta Lake. Each message becomes one row, even after a kill -9.

    spark-submit examples/table.py localhost:9092 checkpoints/table postgresql://user@host/database
    spark-submit --packages io.delta:delta-spark_4.3_2.13:4.5.0 examples/table.py localhost:9092 checkpoints/lake lake

In:   sensors/DEVICE/temp   {"time": "2026-12-01T10:00:05Z", "celsius": 31.5}
Out:  a row of the table `readings`, or of the Delta table in that folder. An invalid value is null.
"""

import sys
from collections.abc import Iterable

from pyspark.sql import Row

import sluicemq.spark as mqtt

CREATE = """CREATE TABLE IF NOT EXISTS readings (
    kafka_partition int, kafka_offset bigint, device text, time timestamptz, celsius double precision,
    PRIMARY KEY (kafka_partition, kafka_offset))"""
INSERT = "INSERT INTO readings VALUES (%s, %s, %s, to_timestamp(%s), %s) ON CONFLICT DO NOTHING"
DELTA = {
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
}

kafka, checkpoint, target = sys.argv[1:]
is_postgresql = target.startswith(("postgresql://", "postgres://"))
spark = mqtt.session("table", {"spark.sql.session.timeZone": "UTC", **({} if is_postgresql else DELTA)})

readings = mqtt.read_stream(
    spark, "sensors/+device/temp", kafka=kafka, schema="time timestamp, celsius double", start="earliest"
).selectExpr("partition AS kafka_partition", "offset AS kafka_offset", "device", "data.time", "data.celsius")

if is_postgresql:
    import psycopg

    def insert(rows: Iterable[Row]) -> None:
        """After a crash, Spark repeats its last batch. The primary key then skips the rows that are there."""
        with psycopg.connect(target) as connection:
            connection.cursor().executemany(INSERT, rows)

    with psycopg.connect(target) as connection:
        connection.execute(CREATE)
    # As Unix seconds, because PySpark's datetimes have no time zone.
    readings = readings.withColumn("time", readings.time.cast("double"))
    writer = readings.writeStream.foreachBatch(lambda batch, _id: batch.foreachPartition(insert))
else:
    # Delta Lake commits each batch's number with its rows, and skips a batch that it has.
    writer = readings.writeStream.format("delta").option("path", target)

writer.option("checkpointLocation", checkpoint).trigger(processingTime="5 seconds").start().awaitTermination()
