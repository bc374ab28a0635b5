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
# # 2. Routing, step by step
#
# The router matches topics to wildcard filters with a join. This notebook runs each step of its plan on five
# subscriptions. It needs Spark, but no broker.

# %%
import matplotlib.pyplot as plt
from pyspark.sql import functions as F

import sluicemq.spark as mqtt
from routing.pipeline import route
from sluicemq.router_steps.candidates import explode_candidates, shapes_of_routes
from sluicemq.router_steps.publishes import read_publishes
from sluicemq.router_steps.targets import join_routes

spark = mqtt.session(config={"spark.master": "local[1]"})
spark.sparkContext.setLogLevel("ERROR")

# %% [markdown]
# ## The route table
#
# Each row is a filter and a target, here the gateway `gw1` or `gw2`. The gateway fans out to its own clients.
#
# A filter's *shape* is its depth, the positions of its `+` from 0, and whether it ends in `#`, joined by colons.

# %%
subscribed = [
    ("city/oslo/temperature", None, "gw1"),
    ("city/+/temperature", "3:1:", "gw2"),
    ("port/+/temperature", "3:1:", "gw2"),
    ("city/#", "1::#", "gw1"),
    ("+/+/rain", "3:0,1:", "gw2"),
]
routes = spark.createDataFrame(
    [(filter, shape, "node", node, 0, 5) for filter, shape, node in subscribed],
    "route_key string, shape string, kind string, node string, table_partition int, table_version bigint",
)
routes.show(truncate=False)

# %% [markdown]
# The four wildcard filters have three shapes.

# %%
shapes = shapes_of_routes(routes)
shapes

# %% [markdown]
# ## The messages
#
# They have the columns of Spark's Kafka source.

# %%
published = {
    "city/oslo/temperature": b"-3",
    "city/bergen/temperature": b"4",
    "city/bergen/rain": b"12",
    "port/kiel/temperature": b"6",
    "port/kiel/rain": b"2",
    "ship/1/position": b"59.9 10.7",
}
records = spark.createDataFrame(
    [(topic.encode(), payload, [], 0, offset) for offset, (topic, payload) in enumerate(published.items())],
    "key binary, value binary, headers array<struct<key string, value binary>>, partition int, offset bigint",
)

# %% [markdown]
# ## Step 1: explode each topic into its candidate keys
#
# For each shape, at most one filter can match a topic. These filters and the topic itself are its *candidate keys*.

# %%
candidates = explode_candidates(read_publishes(records), shapes)
candidates.groupBy("topic").agg(F.collect_list("route_key").alias("keys")).show(truncate=False)

# %% [markdown]
# ## Step 2: join with the table
#
# The ship's message matches no route, so it is dropped.

# %%
targets = join_routes(candidates, routes)
targets.select("offset", "topic", "filter", "kind", "node").show(truncate=False)

# %% [markdown]
# A dark cell is a match. Comparing each topic with each filter would cost more with every subscription. The join
# found these cells with one lookup for each candidate key.

# %%
matched = set(targets.select("topic", "filter").collect())
filters = [filter for filter, _, _ in subscribed]
plt.imshow([[(topic, filter) in matched for filter in filters] for topic in published], cmap="Blues")
plt.xticks(range(len(filters)), filters, rotation=30, ha="right")
plt.yticks(range(len(published)), list(published))
plt.xlabel("filter")
plt.ylabel("topic")
plt.show()

# %% [markdown]
# ## Step 3: address the output
#
# `route` is the whole plan, for batches and streams alike. It returns one Kafka record per message, filter and gateway.

# %%
routed = route(records, routes, shapes)
routed.select("topic", F.col("value").cast("string"), F.col("headers.key").alias("headers")).show(
    truncate=False
)

# %% [markdown]
# The plan has only native expressions and a broadcast join: no Python per message, and no shuffle.

# %%
routed.explain()

# %%
spark.stop()
