"""Whether an edge's start time and memory depend on the size of the cluster (I13)."""

import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import psutil

from admin.stack import gateway
from admin.stack.gateway import MqttAddress, coordinator_part, gateway_part
from admin.stack.kafka import running_kafka
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor
from bench.aged_logs import write
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.processes import resident_bytes
from bench.routes import NODE, mixed_filters, write_routes
from bench.statistics import median
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord, encode_headers
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_io.topics import create_topics

_EMPTY, _FULL = "empty", "full"
"""Topic prefixes of two clusters on one broker, each with a coordinator and no router."""
_SETTLE_SECONDS = 1.0
_IDLE_CPU_PERCENT = 20


def measure_edge_start(environment: Environment) -> Result:
    """An edge's start time and memory beside 1,000,000 foreign subscriptions and 100,000 retained messages."""
    environment.stop_stack()
    subscriptions, retained = environment.million, environment.million // 10
    starts: dict[str, list[tuple[float, float]]] = {_EMPTY: [], _FULL: []}
    with running_kafka(environment.folder / "edge-start") as (broker, supervisor):
        for topics in map(KafkaTopics, starts):
            create_topics(broker.bootstrap, [*topics.shared(4), *topics.of_node(NODE)], replication=1)
        environment.notify("filling one of two clusters")
        _fill(broker.bootstrap, KafkaTopics(_FULL), subscriptions, retained)
        coordinators = {prefix: _start_coordinator(supervisor, broker.bootstrap, prefix) for prefix in starts}
        environment.notify("restarting an edge in each, in turn")
        for _ in range(2 * environment.rounds):
            for prefix, found in starts.items():
                found.append(_start_edge(supervisor.logs, broker.bootstrap, prefix))
    # The first start creates the edge's topics and is left out.
    (seconds, memory), (empty_seconds, empty_memory) = (
        zip(*starts[cluster][1:], strict=True) for cluster in (_FULL, _EMPTY)
    )
    return Result(
        "edge-start",
        f"An edge beside {subscriptions:,} foreign subscriptions and {retained:,} retained messages",
        [
            _compared("restart until it accepts clients", "s", seconds, empty_seconds),
            _compared("resident memory", "MiB", memory, empty_memory),
            Figure(
                "resident memory of the coordinator",
                coordinators[_FULL],
                "MiB",
                peers={"empty cluster": coordinators[_EMPTY]},
            ),
        ],
        details={"seconds and MiB of each start": starts},
    )


def _fill(bootstrap: str, topics: KafkaTopics, subscriptions: int, retained: int) -> None:
    write_routes(bootstrap, topics, ((filter, NODE) for filter in mixed_filters(subscriptions)))
    publish = PublishRecord("", bytes(64), "device", NODE, 1, retain=True)
    headers = encode_headers(RetainedRecord(publish, 0, 0, (0, 0)))
    records = ((b"status/%d" % number, publish.payload, -1, headers) for number in range(retained))
    write(bootstrap, topics.retained, records)
    # The offset that the retained records refer to.
    write(bootstrap, topics.publishes, [(PROBE_KEY.encode(), b"", 0, [])])


def _start_coordinator(supervisor: Supervisor, bootstrap: str, prefix: str) -> float:
    """Return its MiB once it has loaded the cluster's state, some of which it does in the background."""
    supervisor.start(_in_cluster(coordinator_part(prefix, bootstrap), prefix))
    supervisor.wait_for(prefix, gateway.COORDINATING, gateway.SECONDS_TO_START)
    process = psutil.Process(supervisor.pid(prefix))
    deadline = time.monotonic() + gateway.SECONDS_TO_START
    while process.cpu_percent(_SETTLE_SECONDS) > _IDLE_CPU_PERCENT:
        if time.monotonic() > deadline:
            raise RuntimeError(f"the coordinator of the {prefix} cluster does not become idle")
    return resident_bytes(process.pid) / 2**20


def _start_edge(logs: Path, bootstrap: str, prefix: str) -> tuple[float, float]:
    """Start and stop an edge; return its seconds until LISTENING, and its MiB shortly afterwards."""
    address = MqttAddress(f"edge-{prefix}", LOOPBACK, *free_ports(1))
    with Supervisor(logs) as supervisor:
        began_at = time.monotonic()
        supervisor.start(_in_cluster(gateway_part(address, bootstrap, role="edge"), prefix))
        supervisor.wait_for(address.node, gateway.LISTENING, gateway.SECONDS_TO_START)
        seconds = time.monotonic() - began_at
        time.sleep(_SETTLE_SECONDS)
        return seconds, resident_bytes(supervisor.pid(address.node)) / 2**20


def _in_cluster(part: Part, prefix: str) -> Part:
    return replace(part, command=[*part.command, "--topic-prefix", prefix])


def _compared(name: str, unit: str, full: Sequence[float], empty: Sequence[float]) -> Figure:
    note = f"median of {len(full)}, from {min(full):.2f} to {max(full):.2f}"
    return Figure(
        name, median(full), unit, at_most(1.1 * median(empty)), {"empty cluster": median(empty)}, note
    )
