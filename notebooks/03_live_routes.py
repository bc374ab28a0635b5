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
# # 3. Live routes and fan-out
#
# This notebook reads a running broker's route table as a DataFrame. `make notebooks` starts the broker.

# %%
import asyncio
import json
import os
import time
import uuid
from contextlib import AsyncExitStack
from itertools import pairwise
from statistics import median

import aiomqtt
import matplotlib.pyplot as plt
from pyspark.sql import functions as F

import sluicemq.spark as mqtt

stack = json.loads(os.environ["SLUICEMQ_STACK"])
connections = AsyncExitStack()  # keeps the MQTT clients open across cells
cluster = {name: stack.get(name) for name in ("kafka", "kafka_config", "topic_prefix")}
first, last = stack["mqtt"][0], stack["mqtt"][-1]
stack["mqtt"]

# %%
spark = mqtt.session(config={"spark.master": "local[2]"})
spark.sparkContext.setLogLevel("ERROR")

# %% [markdown]
# ## Subscribe
#
# Three clients subscribe on the last gateway.

# %%
wanted = {
    "notebook-oslo": "notebook/city/oslo",
    "notebook-cities": "notebook/city/+",
    "notebook-all": "notebook/#",
}
clients = [
    await connections.enter_async_context(aiomqtt.Client(last["host"], last["port"], identifier=name))
    for name in wanted
]
[await client.subscribe(filter, qos=1) for client, filter in zip(clients, wanted.values(), strict=True)]

# %% [markdown]
# ## The route table
#
# Each query reads the current table. A row is a filter and a gateway, so clients with the same filter would share one.

# %%
routes = mqtt.routes(spark, **cluster)
ours = routes.where(F.col("route_key").startswith("notebook/"))
ours.select("route_key", "shape", "kind", "node", "table_version").show(truncate=False)

# %% [markdown]
# Count the filters by shape. The cost of matching depends on the number of shapes.

# %%
routes.groupBy("shape").count().orderBy(F.desc("count")).show()

# %% [markdown]
# ## Publish
#
# Publish on the first gateway, to a topic that all three filters match.

# %%
publisher = await connections.enter_async_context(
    aiomqtt.Client(first["host"], first["port"], identifier="notebook-publisher")
)
await publisher.publish("notebook/city/oslo", b"-3", 1)
received = [await asyncio.wait_for(anext(client.messages), 60) for client in clients]
[(str(message.topic), message.payload, message.qos) for message in received]

# %% [markdown]
# ## The records in Kafka
#
# The router wrote a record for each filter, all with the same `id` header. This is Spark's own Kafka source, so a
# secured Kafka needs its `kafka.*` options here.

# %%
downlink = (
    spark.read.format("kafka")
    .option("kafka.bootstrap.servers", stack["kafka"])
    .option("subscribe", f"{stack.get('topic_prefix', 'tbmq')}.msg.downlink.basic.{last['node']}")
    .option("includeHeaders", "true")
    .load()
)
records = downlink.where(F.col("value") == F.lit(b"-3"))
headers = F.map_from_entries("headers")
records.select(*(headers[name].cast("string").alias(name) for name in ("id", "filter"))).collect()

# %% [markdown]
# ## Where a message's time goes
#
# Send 100 messages, one at a time. The gateway dates each when it writes it to `tbmq.msg.all`, and the router when it
# writes it to the downlink. These are different clocks unless everything runs on one machine.

# %%
sent_ms, received_ms = {}, {}
for _ in range(100):
    payload = uuid.uuid4().hex
    sent_ms[payload] = time.time() * 1_000
    await publisher.publish("notebook/timed", payload, 1)
    await asyncio.wait_for(anext(clients[-1].messages), 60)
    received_ms[payload] = time.time() * 1_000

written_at = F.unix_millis("timestamp")
accepted = mqtt.read(spark, "notebook/timed", **cluster)
accepted_ms = dict(accepted.select(F.col("payload").cast("string"), written_at).collect())
routed = downlink.where(F.col("value").isin([payload.encode() for payload in sent_ms]))
routed_ms = dict(routed.select(F.col("value").cast("string"), written_at).collect())
stages = ["client to gateway", "Kafka and the router", "Kafka, gateway and client"]
durations = [
    median(end[payload] - start[payload] for payload in sent_ms)
    for start, end in pairwise([sent_ms, accepted_ms, routed_ms, received_ms])
]
plt.barh(stages, durations, left=[sum(durations[:index]) for index in range(len(stages))])
plt.gca().invert_yaxis()
plt.xlabel("ms after the publish (medians)")
plt.show()

# %%
await connections.aclose()
spark.stop()
