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
from datetime import UTC, datetime, timedelta

import matplotlib.pyplot as plt
import pandas as pd
from pyspark.sql import functions as F

import sluicemq.spark as mqtt
from admin.demo.readings import first_readings
from edge.client import Client
from edge.mqtt.packets import Connect, Subscription

stack = json.loads(os.environ["SLUICEMQ_STACK"])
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
sensor = await Client.connect(gateway["host"], gateway["port"], Connect("alerts-sensors"))
acknowledgements = [sensor.publish("sensors/seattle/temp", b"sensor offline", 1)]
for reading in first_readings(2 * 24 * 90):
    fields = json.loads(reading.payload)
    time = datetime(2010, 1, 1, tzinfo=UTC) + timedelta(minutes=(fields["number"] - 1) / 24)
    payload = json.dumps({"time": time.isoformat(), "celsius": round((fields["fahrenheit"] - 32) / 1.8, 1)})
    acknowledgements.append(
        sensor.publish(f"sensors/{reading.topic.split('/')[1]}/temp", payload.encode(), 1)
    )
    if len(acknowledgements) % 100 == 0:
        await asyncio.gather(*acknowledgements[-100:])
len(await asyncio.gather(*acknowledgements))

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
inbox = asyncio.Queue()
subscriber = await Client.connect(
    gateway["host"], gateway["port"], Connect("alerts-reader"), inbox.put_nowait
)
await subscriber.subscribe(Subscription("alerts/#", 1))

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
received = [await asyncio.wait_for(inbox.get(), 180) for _ in closed[closed.celsius > limit].index]
got = pd.DataFrame({"topic": message.topic, **json.loads(message.payload)} for message in received)
got.assign(minute=pd.to_datetime(got.minute)).plot.scatter(
    "minute", "celsius", title="Alerts received over MQTT"
)
plt.show()
got.sort_values("minute").head()

# %%
query.stop()
await sensor.disconnect()
await subscriber.disconnect()
spark.stop()
