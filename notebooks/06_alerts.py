# ---
# jupyter:
#   jupytext:
#     formats: py:percent
#     text_representation:
#       extension: .py
#       format_name: percent
#   kernelspec:
#     display_name: Python 3
#     language: python
#     name: python3
# ---

# %% [markdown]
# # 6. Alerts from sensor data
#
# This notebook builds `examples/alerts.py` step by step: read sensor JSON, average per device and minute, and publish
# alerts to MQTT subscribers.

# %%
import asyncio
import json
import os
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta

import aiomqtt
import matplotlib.pyplot as plt
import pandas as pd
from pyspark.sql import functions as F
from vega_datasets import local_data

import sluicemq.spark as mqtt

stack = json.loads(os.environ["SLUICEMQ_STACK"])
connections = AsyncExitStack()  # keeps the MQTT clients open across cells
cluster = {name: stack.get(name) for name in ("kafka", "kafka_config", "topic_prefix")}
gateway = stack["mqtt"][0]
spark = mqtt.session(config={"spark.master": "local[2]", "spark.sql.session.timeZone": "UTC"})
spark.sparkContext.setLogLevel("ERROR")

# %% [markdown]
# ## Publish readings
#
# Two sensors replay the demo's data: hourly temperatures of Seattle and San Francisco in 2010, from NOAA through
# `vega_datasets`. Time is compressed, so that each day takes one minute. One message is not JSON.

# %%
began = datetime.now(UTC)
sensor = await connections.enter_async_context(
    aiomqtt.Client(gateway["host"], gateway["port"], identifier="alerts-sensors")
)
messages = [("sensors/seattle/temp", "sensor offline")]
cities = {"seattle": local_data.seattle_temps(), "san-francisco": local_data.sf_temps()}
for hour in range(24 * 90):
    time = datetime(2010, 1, 1, tzinfo=UTC) + timedelta(minutes=hour / 24)
    for city, measured in cities.items():
        fields = {"time": time.isoformat(), "celsius": round((measured.temp[hour] - 32) / 1.8, 1)}
        messages.append((f"sensors/{city}/temp", json.dumps(fields)))
for start in range(0, len(messages), 10):
    await asyncio.gather(*(sensor.publish(*message, qos=1) for message in messages[start : start + 10]))
len(messages)

# %% [markdown]
# ## Read them
#
# `+device` is a wildcard that becomes a column. The schema parses the payloads into `data`; those that do not fit are
# flagged in `errors`.

# %%
source = {
    "topic": "sensors/+device/temp",
    "schema": "time timestamp, celsius double",
    "event_time": "data.time",
    "start": began,
}
readings = mqtt.read(spark, **source, **cluster).cache()
readings.where("size(errors) = 0").select("device", "event_time", "data.celsius").show(4)
readings.where("size(errors) > 0").select(F.col("payload").cast("string"), "errors").show(truncate=False)

# %% [markdown]
# ## Average per device and minute

# %%
per_minute = ["device", F.window("event_time", "1 minute")]
average = F.avg("data.celsius").alias("celsius")
limit = 12.0

averages = readings.groupBy(*per_minute).agg(average)
table = pd.DataFrame(
    averages.select("device", F.col("window.start").alias("minute"), "celsius").collect(),
    columns=["device", "minute", "celsius"],
)
axes = table.pivot(index="minute", columns="device", values="celsius").plot(ylabel="°C")
axes.axhline(limit, color="grey", linestyle="--")
plt.show()

# %% [markdown]
# ## Publish alerts from a stream
#
# `read_stream` takes the same arguments, and the aggregation gains a watermark. A minute is complete once a reading
# from 10 seconds after its end has arrived. A struct payload is published as JSON.

# %%
subscriber = await connections.enter_async_context(
    aiomqtt.Client(gateway["host"], gateway["port"], identifier="alerts-reader")
)
await subscriber.subscribe("alerts/#", qos=1)

stream = mqtt.read_stream(spark, **source, **cluster).withWatermark("event_time", "10 seconds")
hot = stream.groupBy(*per_minute).agg(average).where(F.col("celsius") > limit)
alerts = hot.select(
    F.concat(F.lit("alerts/"), "device").alias("topic"),
    F.struct(F.col("window.start").alias("minute"), "celsius").alias("payload"),
)
query = mqtt.write_stream(alerts, qos=1, order_by="payload.minute", **cluster)

# %% [markdown]
# ## Receive them
#
# The last minutes are still open, so they have no alert yet.

# %%
closed = table[table.minute < table.minute.max() - timedelta(minutes=1)]
received = [
    await asyncio.wait_for(anext(subscriber.messages), 180) for _ in closed[closed.celsius > limit].index
]
got = pd.DataFrame({"topic": str(message.topic), **json.loads(message.payload)} for message in received)
plt.scatter(pd.to_datetime(got.minute), got.celsius)
plt.title("Alerts received over MQTT")
plt.ylabel("°C")
plt.show()
got.sort_values("minute").head()

# %%
query.stop()
await connections.aclose()
spark.stop()
