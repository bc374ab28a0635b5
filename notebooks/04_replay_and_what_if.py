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
# # 4. Replay and what-if
#
# Kafka keeps messages for a week, so they can be routed again, with the real subscriptions or modified ones.

# %%
import asyncio
import json
import os
from contextlib import AsyncExitStack

import aiomqtt
from pyspark.sql import functions as F

import sluicemq.spark as mqtt

stack = json.loads(os.environ["SLUICEMQ_STACK"])
connections = AsyncExitStack()  # keeps the MQTT clients open across cells
cluster = {name: stack.get(name) for name in ("kafka", "kafka_config", "topic_prefix")}
gateway = stack["mqtt"][0]

# %%
spark = mqtt.session(config={"spark.master": "local[2]"})
spark.sparkContext.setLogLevel("ERROR")

# %% [markdown]
# ## Sample traffic
#
# A client subscribes to warnings. Two of the three messages match.

# %%
reader = await connections.enter_async_context(
    aiomqtt.Client(gateway["host"], gateway["port"], identifier="replay-reader")
)
await reader.subscribe("replay/+/warning", qos=1)
publisher = await connections.enter_async_context(
    aiomqtt.Client(gateway["host"], gateway["port"], identifier="replay-publisher")
)
for topic in ("replay/pump/warning", "replay/pump/pressure", "replay/valve/warning"):
    await publisher.publish(topic, b"42", 1)
received = [await asyncio.wait_for(anext(reader.messages), 60) for _ in range(2)]
sorted(str(message.topic) for message in received)

# %% [markdown]
# ## Past messages
#
# `messages` returns a range of Kafka records, and `read_messages` gives them typed columns.

# %%
replay = mqtt.replay(spark, **cluster)
records = replay.messages().where(F.col("key").cast("string").startswith("replay/"))
columns = [
    "partition",
    "offset",
    "topic",
    F.col("payload").cast("string"),
    "qos",
    "client_id",
    "timestamp",
]
mqtt.read_messages(records).select(*columns).orderBy("timestamp").show(truncate=False)

# %% [markdown]
# ## Who received them, and why
#
# Each row is a message and a subscriber. `origin` says whether the route came from the table or from the message's
# pending routes (`in-band`).

# %%
why = ["topic", "filter", "kind", "target", "origin", "client_id", "qos"]
replay.explain(records, replay.table()).select(*why).orderBy("topic").show(truncate=False)

# %% [markdown]
# ## What if
#
# Add a subscriber to the pump's topics, and remove the original one.

# %%
changed = replay.table(
    add=[{"client_id": "somebody", "filter": "replay/pump/#", "node": gateway["node"], "qos": 0}],
    remove=[{"client_id": "replay-reader", "filter": "replay/+/warning"}],
)
replay.explain(records, changed).select(*why).orderBy("topic").show(truncate=False)

# %% [markdown]
# These are the records that the router would write, under a topic prefix that no gateway reads.

# %%
routed = replay.route(records, changed, "what-if")
routed.select("topic", F.col("value").cast("string")).show(truncate=False)

# %%
await connections.aclose()
spark.stop()
