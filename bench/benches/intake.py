"""Whether the intake's cost per batch depends on the number of active edges (I13, I14)."""

import time
from contextlib import closing
from itertools import pairwise

from admin.kafka_topics import topic_administration
from admin.stack import gateway, kafka
from admin.stack.gateway import coordinator_part, node_ids
from admin.stack.kafka import KafkaBroker
from admin.stack.ports import free_ports
from admin.stack.supervisor import Supervisor
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.processes import tree_cpu_seconds
from bench.relay import KafkaRelay
from bench.statistics import percentile
from bench.uplink_writers import UplinkWriters
from sluicemq.contracts.kafka_topics import KafkaTopics

_FEW, _MANY = 3, 300
_RATE = 300  # messages a second in total: the next batch always has some waiting
_ROUND_TRIP = 0.005  # seconds between the coordinator and Kafka
_WARM_UP_SECONDS, _TIMEOUT_SECONDS = 15.0, 180.0
_KAFKA_HEAP_MIB = 1_024  # an edge has seven topics
_METADATA, _END_TXN = 3, 26  # Kafka's API keys
_TOLERANCE = 1.5
_COORDINATOR = "coordinator"

_FIGURES = {
    "time per batch": ("ms", True),
    "coordinator's CPU per batch": ("ms", True),
    "Metadata requests per batch": ("", False),
    "Metadata requests per second": ("", True),
    "uplink to commit, p50": ("ms", True),
    "uplink to commit, p99": ("ms", False),
}
"""The unit of each, and whether it has a goal."""


def measure_intake(environment: Environment) -> Result:
    """One coordinator's cost per batch with 300 active edges and with 3, at the same total rate."""
    environment.stop_stack()
    folder, topics = environment.folder / "intake", KafkaTopics()
    port, controller_port = free_ports(2)
    broker = KafkaBroker(folder, port, controller_port, _KAFKA_HEAP_MIB)
    nodes = node_ids("edge", int(_MANY * environment.scale))
    costs = []
    with KafkaRelay(broker.bootstrap, _ROUND_TRIP) as relay, Supervisor(folder / "logs") as supervisor:
        supervisor.start(broker.prepare())
        supervisor.wait_for("kafka", kafka.STARTED, kafka.SECONDS_TO_START)
        with topic_administration(broker.bootstrap) as administration:
            administration.create(topics.shared(publish_partitions=1))
        supervisor.start(coordinator_part(_COORDINATOR, relay.bootstrap))
        supervisor.wait_for(_COORDINATOR, gateway.COORDINATING, gateway.SECONDS_TO_START)
        with closing(UplinkWriters(broker.bootstrap, topics)) as writers:
            for known, count in pairwise((0, _FEW, len(nodes))):
                environment.notify(f"{count} edges")
                with topic_administration(broker.bootstrap) as administration:
                    for node in nodes[known:count]:
                        administration.create(topics.of_edge(node))
                writers.join(nodes[known:count])
                writers.publish(_RATE, int(_RATE * _WARM_UP_SECONDS * environment.scale), _TIMEOUT_SECONDS)
                costs.append(_costs(writers, relay, supervisor.pid(_COORDINATOR), 5 * environment.seconds))
    figures = [
        Figure(name, many, unit, at_most(_TOLERANCE * few) if has_goal else None, {f"{_FEW} edges": few})
        for (name, (unit, has_goal)), few, many in zip(_FIGURES.items(), *costs, strict=True)
    ]
    return Result("intake", f"The intake with {len(nodes)} active edges, {_RATE} messages a second", figures)


def _costs(writers: UplinkWriters, relay: KafkaRelay, pid: int, seconds: float) -> list[float]:
    """The values of `_FIGURES`. A batch is one transaction, and the coordinator's other roles are idle."""

    def totals() -> tuple[float, ...]:
        return time.monotonic(), tree_cpu_seconds(pid), relay.requests[_END_TXN], relay.requests[_METADATA]

    before = totals()
    latencies = writers.publish(_RATE, int(_RATE * seconds), _TIMEOUT_SECONDS)
    elapsed, cpu, batches, lookups = (now - then for now, then in zip(totals(), before, strict=True))
    return [
        1e3 * elapsed / batches,
        1e3 * cpu / batches,
        lookups / batches,
        lookups / elapsed,
        *(1e3 * percentile(latencies, percent) for percent in (50, 99)),
    ]
