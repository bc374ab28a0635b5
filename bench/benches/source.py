"""Reading MQTT messages as a DataFrame, beside Spark's plain Kafka read."""

from admin.stack.kafka import running_kafka
from bench import source_job
from bench.benches.router import Table, prepare_backlog, run_spark
from bench.environment import Environment
from bench.figures import Bars, Figure, Result, at_least
from bench.source_job import ALL, BASIC, LEVELS, PLAIN, PLAIN_WITH_HEADERS
from bench.statistics import median

_GOAL = 0.85
"""As a share of the plain read with headers, which hold a message's QoS, publisher and properties."""


def measure_source(environment: Environment) -> Result:
    """`sluicemq.spark.read` on a million messages of 256 B."""
    messages, table = environment.million, Table(1_000)
    result = Result("source", f"sluicemq.spark.read: {messages:,} messages of 256 B")
    environment.stop_stack()
    folder = environment.folder / "source"
    with running_kafka(folder / "kafka") as (broker, _):
        environment.notify(f"writing {messages:,} messages")
        prepare_backlog(broker.bootstrap, table, messages)
        environment.notify("reading")
        arguments = [table.topics.prefix, str(environment.rounds)]
        result.details = run_spark(folder, broker.bootstrap, source_job.__file__, arguments)
    rates = {name: messages / median(seconds) for name, seconds in result.details.items()}
    peers = {name: rates[name] for name in (PLAIN_WITH_HEADERS, PLAIN)}
    goal = at_least(_GOAL * rates[PLAIN_WITH_HEADERS])
    result.figures = [Figure(name, rates[name], "msg/s", goal, peers) for name in (BASIC, LEVELS, ALL)]
    result.plots = [Bars(result.title, "messages per second", rates, goal.limit)]
    return result
