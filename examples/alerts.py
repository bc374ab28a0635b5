"""Averages each sensor's temperature per minute, and publishes an alert for a hot minute.

    spark-submit examples/alerts.py localhost:9092 checkpoints/alerts

In:   sensors/DEVICE/temp   {"time": "2026-12-01T10:00:05Z", "celsius": 31.5}
Out:  alerts/DEVICE         {"minute": "2026-12-01T10:00:00.000Z", "celsius": 31.2}
"""

import sys
from datetime import timedelta

from pyspark.sql import functions as F

import sluicemq.spark as mqtt

kafka, checkpoint = sys.argv[1:]
spark = mqtt.session("alerts", {"spark.sql.session.timeZone": "UTC"})

readings = mqtt.read_stream(
    spark,
    "sensors/+device/temp",
    kafka=kafka,
    schema="time timestamp, celsius double",
    event_time="data.time",
    max_ahead=timedelta(seconds=10),  # as the watermark's delay, so a fast clock makes no other reading late
)
averages = (
    readings.withWatermark("event_time", "10 seconds")
    .groupBy("device", F.window("event_time", "1 minute"))
    .agg(F.avg("data.celsius").alias("celsius"))
)
alerts = averages.where("celsius > 30").select(
    F.concat(F.lit("alerts/"), "device").alias("topic"),
    F.struct(F.col("window.start").alias("minute"), "celsius").alias("payload"),
)
# In order, so that the latest minute stays retained after a backlog too.
query = mqtt.write_stream(
    alerts, kafka=kafka, checkpoint=checkpoint, qos=1, retain=True, order_by="payload.minute"
)
print("Watching sensors/+/temp", flush=True)
query.awaitTermination()
