"""Reading MQTT messages as a DataFrame, beside Spark's plain Kafka read."""

import os
from statistics import median

from admin.stack.kafka import running_kafka
from bench.environment import Environment
from bench.figures import Figure, Result, at_least
from bench.source_job import ALL, BASIC, PLAIN_WITH_HEADERS
from bench.spark_jobs import run_job, write_backlog

_PREFIX = "source"
_DEVICES = 500
_GOAL = 0.85
"""As a share of the plain read with headers, which hold a message's QoS, publisher and properties."""


def measure_source(environment: Environment) -> Result:
    """`sluicemq.spark.read` on a million messages of 256 B."""
    messages, payload = environment.million, os.urandom(256)
    result = Result("source", f"sluicemq.spark.read: {messages:,} messages of 256 B")
    folder = environment.folder / "source"
    with running_kafka(folder / "kafka") as (broker, _):
        environment.notify(f"writing {messages:,} messages")
        topics = (f"fleet/{number % _DEVICES}/state" for number in range(messages))
        write_backlog(broker.bootstrap, _PREFIX, ((topic, payload, topic) for topic in topics))
        environment.notify("reading")
        result.details = run_job("source_job.py", folder, broker.bootstrap, environment.rounds, _PREFIX)
    rates = {name: messages / median(seconds) for name, seconds in result.details.items()}
    peers = {PLAIN_WITH_HEADERS: rates[PLAIN_WITH_HEADERS]}
    goal = at_least(_GOAL * rates[PLAIN_WITH_HEADERS])
    result.figures = [Figure(name, rates[name], "msg/s", goal, peers) for name in (BASIC, ALL)]
    return result
