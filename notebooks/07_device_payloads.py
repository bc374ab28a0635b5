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
# # 7. From device payloads to typed tables
#
# Four devices report their power, each in its own way. This notebook turns their messages into one typed table, keeps
# what it rejects in a dead-letter table, and publishes alerts. `simulated_devices.py` makes up the readings, in the
# shapes of Tasmota, Zigbee2MQTT, Shelly and Sparkplug B.

# %%
import asyncio
import json
import os
from contextlib import AsyncExitStack
from datetime import UTC, datetime
from functools import reduce

import aiomqtt
import matplotlib.pyplot as plt
from paho.mqtt.subscribeoptions import SubscribeOptions
from pyspark.sql import DataFrame
from simulated_devices import TASMOTA_ZONE, mixed_messages

import sluicemq.spark as mqtt

stack = json.loads(os.environ["SLUICEMQ_STACK"])
connections = AsyncExitStack()  # keeps the MQTT clients open across cells
cluster = {name: stack.get(name) for name in ("kafka", "kafka_config", "topic_prefix")}
gateway = stack["mqtt"][0]
spark = mqtt.session(config={"spark.master": "local[2]", "spark.sql.session.timeZone": "UTC"})
spark.sparkContext.setLogLevel("ERROR")

began = datetime.now(UTC).replace(microsecond=0)
devices = await connections.enter_async_context(
    aiomqtt.Client(gateway["host"], gateway["port"], identifier="devices")
)
for topic, payload in mixed_messages(began):
    await devices.publish(topic, payload, 1)

# %% [markdown]
# ## What is on the broker?

# %%
recent = {"start": began, **cluster}
mqtt.profile(spark, **recent).select("pattern", "messages", "kinds", "example").show(truncate=60)
print(mqtt.infer_schema(spark, "zigbee2mqtt/+", **recent))

# %% [markdown]
# ## Read each kind
#
# A schema names only the fields of interest, in any letter case. Times are text without a zone for Tasmota,
# milliseconds for Zigbee2MQTT, and fractional seconds for Shelly.

# %%
kinds = [
    ("tele/+device/SENSOR", "time timestamp, energy struct<power double>", "time", "energy.power"),
    ("zigbee2mqtt/+device", "last_seen timestamp, power double", "last_seen", "power"),
    (
        "+device/events/rpc",
        "params struct<ts timestamp, `switch:0` struct<apower double>>",
        "params.ts",
        "params.`switch:0`.apower",
    ),
]
parts = []
for topic, schema, time, watts in kinds:
    messages = mqtt.read(
        spark, topic, schema=schema, event_time=f"data.{time}", time_zone=TASMOTA_ZONE, **recent
    )
    reasons = "array_join(transform(errors, e -> concat_ws(': ', nullif(e.field, ''), e.reason)), '; ')"
    parts.append(
        messages.selectExpr(
            "device",
            "event_time AS time",
            f"data.{watts} AS watts",
            f"nullif({reasons}, '') AS error",
            "partition",
            "offset",
        )
    )

# %% [markdown]
# Sparkplug's data messages have only aliases and unsigned numbers. The names and signs come from the births, and the
# inverter's second birth swaps its aliases.

# %%
metrics = mqtt.sparkplug_metrics(mqtt.read(spark, "spBv1.0/#", **recent))
power = metrics.where("name = 'Power' OR error IS NOT NULL")
parts.append(
    power.selectExpr("node AS device", "time", "value_double AS watts", "error", "partition", "offset")
)

# %% [markdown]
# ## A typed table and a dead-letter table
#
# A dead letter keeps its payload, so it can be read again with a better schema.

# %%
rows = reduce(DataFrame.unionByName, parts).cache()
rows.where("error IS NULL").select("device", "time", "watts").write.parquet("tables/readings", "overwrite")
raw = mqtt.read(spark, **recent).select("partition", "offset", "topic", "payload")
rejected = raw.join(rows.where("error IS NOT NULL"), ["partition", "offset"], "inner")
rejected.select("topic", "payload", "error").write.parquet("tables/dead_letters", "overwrite")

readings, dead_letters = spark.read.parquet("tables/readings"), spark.read.parquet("tables/dead_letters")
dead_letters.select("topic", "error").show(truncate=False)

# %%
_, (left, right) = plt.subplots(1, 2, figsize=(12, 4), width_ratios=(3, 1), layout="constrained")
table = readings.toPandas().pivot(index="time", columns="device", values="watts")
table.plot(ax=left, ylabel="W", title="Readings")
dead_letters.toPandas().topic.value_counts().plot.barh(ax=right, title="Dead letters")
plt.show()

# %% [markdown]
# ## Publish alerts
#
# Each reading above 2 kW is an alert. In time order, each device's latest stays retained. The fridge's reading of 9 kW
# from tomorrow is a dead letter, and raises none.

# %%
subscriber = await connections.enter_async_context(
    aiomqtt.Client(
        gateway["host"], gateway["port"], identifier="overloads", protocol=aiomqtt.ProtocolVersion.V5
    )
)
await subscriber.subscribe("overload/#", options=SubscribeOptions(qos=1, retainHandling=2))

alerts = readings.where("watts > 2000").selectExpr(
    "'overload/' || device AS topic", "struct(time, watts) AS payload"
)
mqtt.write(alerts, qos=1, retain=True, order_by="payload.time", **cluster)
received = [await asyncio.wait_for(anext(subscriber.messages), 120) for _ in range(alerts.count())]
{str(message.topic): json.loads(message.payload) for message in received}

# %%
await connections.aclose()
spark.stop()
