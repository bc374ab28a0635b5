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
# # 5. Latency and throughput
#
# This notebook measures a running broker with ordinary MQTT clients. Its runs are short, so other load on the machine
# affects them. `make bench` has faster load generators.

# %%
import asyncio
import json
import os
import socket
import time
from collections import deque
from contextlib import suppress

import aiomqtt
import matplotlib.pyplot as plt
import paho.mqtt.client as paho
import pandas as pd

stack = json.loads(os.environ["SLUICEMQ_STACK"])
first, last = stack["mqtt"][0], stack["mqtt"][-1]
seconds = float(os.environ.get("SLUICEMQ_NOTEBOOK_SECONDS", "20"))

publisher = paho.Client(paho.CallbackAPIVersion.VERSION2)
publisher.max_inflight_messages = 0  # unlimited
publisher.connect(first["host"], first["port"])
publisher.socket().setsockopt(
    socket.IPPROTO_TCP, socket.TCP_NODELAY, 1
)  # or small packets wait for each other
publisher.loop_start()

# %% [markdown]
# ## Latency
#
# Send 200 QoS 1 messages per second from the first gateway to the last. The schedule is fixed, so a pause counts
# against every message that it delays.

# %%
loop = asyncio.get_running_loop()
arrived_at = {}
async with aiomqtt.Client(last["host"], last["port"]) as subscriber:
    await subscriber.subscribe("notebook/latency", qos=1)
    began_at = loop.time() + 1
    due_at = [began_at + number / 200 for number in range(int(200 * seconds))]
    for number, at in enumerate(due_at):
        loop.call_at(at, publisher.publish, "notebook/latency", number, 1)
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds + 60):
            while len(arrived_at) < len(due_at):
                message = await anext(subscriber.messages)
                arrived_at.setdefault(int(message.payload), loop.time())

milliseconds = pd.Series({due_at[n] - began_at: (at - due_at[n]) * 1000 for n, at in arrived_at.items()})
{"sent": len(due_at), "lost": len(due_at) - len(arrived_at)}

# %% [markdown]
# Latency by percentile:

# %%
shares = [0, 10, 25, 50, 75, 90, 95, 99, 99.5, 99.9]
percentiles = pd.Series({str(share): milliseconds.quantile(share / 100) for share in shares})
percentiles.plot(logy=True, marker="o", xlabel="percentile", ylabel="ms")
plt.show()
percentiles.round(2)

# %% [markdown]
# Latency over time. A peak can be a rollover, in which the router loads the new subscriptions.

# %%
milliseconds.plot(style=".", markersize=2, xlabel="seconds", ylabel="ms")
plt.show()

# %% [markdown]
# ## Throughput
#
# The publisher keeps a window of QoS 1 messages in flight. An acknowledgement means that Kafka has the message. With a
# large window, this Python client can be the limit.

# %%
rates = {}
for window in (1, 10, 100, 1000):
    in_flight = deque()
    sent = 0
    began_at = time.monotonic()
    while time.monotonic() - began_at < seconds / 4:
        if len(in_flight) == window:
            in_flight.popleft().wait_for_publish()
        in_flight.append(publisher.publish("notebook/throughput", bytes(256), 1))
        sent += 1
    in_flight[-1].wait_for_publish()
    rates[window] = round(sent / (time.monotonic() - began_at))
pd.Series(rates).plot.bar(xlabel="messages in flight", ylabel="acknowledgements per second", rot=0)
plt.show()
rates

# %%
publisher.disconnect()
publisher.loop_stop()
