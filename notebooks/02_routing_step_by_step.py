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
import os
import sys
from operator import attrgetter

import matplotlib.pyplot as plt
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

from routing.pipeline import route
from sluicemq.columns.headers import HEADERS_DDL
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.route_table import NODE, ROUTES_TABLE_DDL
from sluicemq.formats.topics import candidate_keys, matches, shape_of
from sluicemq.router_steps.candidates import explode_candidates
from sluicemq.router_steps.publishes import read_publishes
from sluicemq.router_steps.targets import join_routes

# %%
os.environ.setdefault("PYSPARK_PYTHON", sys.executable)  # or Spark's workers take the `python3` on PATH
spark = (
    SparkSession.builder.master("local[1]")
    .config("spark.driver.host", "127.0.0.1")  # or Spark listens on this machine's network address
    .config("spark.ui.enabled", "false")
    .config("spark.sql.shuffle.partitions", "1")
    .getOrCreate()
)
spark.sparkContext.setLogLevel("ERROR")

# %% [markdown]
# ## Shapes
#
# A filter's *shape* is its depth, the positions of its `+`, and whether it ends in `#`. The four wildcard filters
# here have three shapes.

# %%
filters = ["city/oslo/temperature", "city/+/temperature", "port/+/temperature", "city/#", "+/+/rain"]
shapes = sorted({shape for shape in map(shape_of, filters) if shape}, key=attrgetter("text"))
texts = [shape.text if (shape := shape_of(filter)) else None for filter in filters]
dict(zip(filters, texts, strict=True))

# %% [markdown]
# For each shape, at most one filter can match a topic. These filters are the topic's *candidate keys*.

# %%
list(candidate_keys("city/oslo/temperature", shapes))

# %% [markdown]
# A dark cell is a match. Comparing each topic with each filter like this would cost more with every subscription.
# The join finds the same cells with one lookup for each candidate key.

# %%
examples = [
    "city/oslo/temperature",
    "city/bergen/temperature",
    "city/bergen/rain",
    "port/kiel/temperature",
    "port/kiel/rain",
    "ship/1/position",
]
plt.imshow([[matches(filter, topic) for filter in filters] for topic in examples], cmap="Blues")
plt.xticks(range(len(filters)), filters, rotation=30, ha="right")
plt.yticks(range(len(examples)), examples)
plt.xlabel("filter")
plt.ylabel("topic")
plt.show()

# %% [markdown]
# ## The route table
#
# Each row is a filter and a target, here the gateway `gw1` or `gw2`. The gateway fans out to its own clients.

# %%
nodes = ["gw1", "gw2", "gw2", "gw1", "gw2"]
routes = spark.createDataFrame(
    [(filter, text, NODE, node, 0, 5) for filter, text, node in zip(filters, texts, nodes, strict=True)],
    ROUTES_TABLE_DDL,
)
routes.show(truncate=False)

# %% [markdown]
# ## The messages
#
# They have the columns of Spark's Kafka source.

# %%
messages = [
    PublishRecord("city/oslo/temperature", b"-3", client_id="thermometer-7", qos=1),
    PublishRecord("city/bergen/rain", b"12", client_id="gauge-2"),
    PublishRecord("ship/1/position", b"59.9 10.7"),
]
records = spark.createDataFrame(
    [
        (message.topic.encode(), message.payload, encode_headers(message), 0, offset)
        for offset, message in enumerate(messages)
    ],
    f"key binary, value binary, headers {HEADERS_DDL}, partition int, offset bigint",
)

# %% [markdown]
# ## Step 1: explode each topic into its candidate keys
#
# There is one row for the topic itself, and one for each shape that fits it.

# %%
candidates = explode_candidates(read_publishes(records), shapes)
candidates.select("offset", "topic", "route_key").where(F.col("route_key").isNotNull()).show(truncate=False)

# %% [markdown]
# ## Step 2: join with the table
#
# The ship's message matches no route, so it is dropped.

# %%
targets = join_routes(candidates, routes)
targets.select("offset", "topic", "filter", "kind", "node").show(truncate=False)

# %% [markdown]
# ## Step 3: address the output
#
# `route` is the whole plan, for batches and streams alike. It returns one Kafka record per message, filter and gateway.

# %%
routed = route(records, routes, shapes, KafkaTopics(), generation=1)
routed.select("topic", F.col("value").cast("string"), F.col("headers.key").alias("headers")).show(
    truncate=False
)

# %% [markdown]
# The plan has only native expressions and a broadcast join: no Python per message, and no shuffle.

# %%
routed.explain()

# %%
spark.stop()
