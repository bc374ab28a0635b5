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
from contextlib import AsyncExitStack

import aiomqtt
from pyspark.sql import functions as F

import sluicemq.spark as mqtt
from contracts.kafka_topics import KafkaTopics
from contracts.routed_record import decode_route
from kafkaio import KafkaConnection
from sluicemq.kafka.spark import spark_options

stack = json.loads(os.environ["SLUICEMQ_STACK"])
connections = AsyncExitStack()  # keeps the MQTT clients open across cells
kafka = KafkaConnection.load(stack["kafka"], stack.get("kafka_config"))
topics = KafkaTopics(stack.get("topic_prefix", "tbmq"))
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
# The router wrote a record for each filter, all with the same `id` header.

# %%
records = (
    spark.read.format("kafka")
    .options(**spark_options(kafka))
    .option("subscribe", topics.downlink(last["node"]))
    .option("includeHeaders", "true")
    .load()
    .where(F.col("value") == F.lit(b"-3"))
)
[decode_route([(header.key, header.value) for header in record.headers]) for record in records.collect()]

# %%
await connections.aclose()
spark.stop()
