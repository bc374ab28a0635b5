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
# This notebook encodes and decodes records without a broker. `docs/development/kafka-format.md` is the reference.

# %%
import pandas as pd

from sluicemq.contracts.publish_record import (
    MessageProperties,
    PublishRecord,
    RouteHit,
    decode,
    encode_headers,
)
from sluicemq.contracts.routed_record import decode_id, encode_id
from sluicemq.formats.errors import RecordError

# %% [markdown]
# A thermometer publishes at QoS 1, with a content type and a user property.

# %%
reading = PublishRecord(
    topic="city/oslo/temperature",
    payload=b"-3",
    client_id="thermometer-7",
    node="gw1",
    qos=1,
    properties=MessageProperties(content_type="text/plain", user_properties=[("unit", "celsius")]),
)
pd.DataFrame(encode_headers(reading), columns=["header", "value"])

# %% [markdown]
# Decoding the key, value and headers restores the message.

# %%
record = (reading.topic.encode(), reading.payload, encode_headers(reading))
decode(*record)

# %% [markdown]
# ## Publishing without a gateway
#
# All headers are optional, so any Kafka producer can publish by writing to `tbmq.msg.inbox`. The defaults are QoS 0
# and no client id.

# %%
decode(b"city/oslo/forecast", b"snow", [])

# %% [markdown]
# ## Pending routes
#
# The router reloads its table periodically. A coordinator adds newer matching subscriptions to the last header, so
# they work from their SUBACK on.

# %%
pending = PublishRecord(
    topic="city/oslo/temperature", payload=b"-2", routes=[RouteHit("city/+/temperature", "gw2")]
)
encode_headers(pending)[-1]

# %% [markdown]
# ## Message ids
#
# The router adds the header `id`: the partition and offset in `tbmq.msg.all`. Consumers use it to drop duplicates.

# %%
encode_id(partition=2, offset=1234), decode_id(b"2:1234")

# %% [markdown]
# ## Malformed records
#
# Decoding raises an error with the cause. Gateways skip such records.

# %%
try:
    decode(b"city/oslo/temperature", b"-3", [("qos", b"3")])
except RecordError as error:
    print(error)
