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
# # 1. Messages and the record format
#
# Every MQTT message is one Kafka record: the topic is the key, the payload is the value, and the rest is in headers.
# This notebook writes records by hand and decodes them with `read_messages`. It needs Spark, but no broker.
# `docs/development/kafka-format.md` is the reference.

# %%
import json
from datetime import UTC, datetime

import sluicemq.spark as mqtt

spark = mqtt.session(config={"spark.master": "local[1]"})
spark.sparkContext.setLogLevel("ERROR")

# %% [markdown]
# ## Four records
#
# * A thermometer publishes at QoS 1, with a content type and a user property.
# * A forecast has no headers. All are optional, so any Kafka producer can publish by writing to `tbmq.msg.inbox`.
# * The third record carries a pending route.
# * The last has a QoS that does not exist.

# %%
reading = [
    ("qos", b"1"),
    ("retain", b"0"),
    ("client-id", b"thermometer-7"),
    ("node", b"gw1"),
    ("protocol", b"5"),
    ("content-type", b"text/plain"),
    ("user-property:unit", b"celsius"),
]
pending = [{"filter": "city/+/temperature", "kind": "node", "node": "gw2"}]
written = [
    (b"city/oslo/temperature", b"-3", reading),
    (b"city/oslo/forecast", b"snow", []),
    (b"city/oslo/temperature", b"-2", [("routes", json.dumps(pending).encode())]),
    (b"city/oslo/temperature", b"-1", [("qos", b"3")]),
]
records = spark.createDataFrame(
    [(*record, 0, offset, datetime.now(UTC)) for offset, record in enumerate(written)],
    "key binary, value binary, headers array<struct<key string, value binary>>,"
    " partition int, offset bigint, timestamp timestamp",
)

# %% [markdown]
# ## From headers to columns
#
# The records have the columns of Spark's Kafka source. `read_messages` gives each MQTT field its own.

# %%
messages = mqtt.read_messages(records).cache()
messages.where("offset = 0").show(vertical=True, truncate=False)

# %% [markdown]
# Without headers, a message has QoS 0 and no client id.

# %%
messages.where("offset = 1").select("topic", "qos", "retain", "client_id").show()

# %% [markdown]
# ## Pending routes
#
# The router reloads its table periodically. A coordinator adds newer matching subscriptions to the last header, so
# they work from their SUBACK on.

# %%
messages.where("offset = 2").selectExpr("topic", "inline(routes)").show(truncate=False)

# %% [markdown]
# ## Malformed records
#
# An invalid header value is null here. Gateways skip such a record.

# %%
messages.where("offset = 3").select("topic", "qos").show(truncate=False)

# %% [markdown]
# ## Message ids
#
# A message's identity is its partition and offset in `tbmq.msg.all`. The router puts them into the header `id` of each
# copy, and consumers use that to drop duplicates.

# %%
messages.selectExpr("concat(partition, ':', offset) AS id", "topic").show(truncate=False)

# %%
spark.stop()
