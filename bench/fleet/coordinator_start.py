"""What a coordinator pays at its start for the subscriptions of other nodes' devices."""

import time
from dataclasses import dataclass
from pathlib import Path

from admin.kafka_topics import topic_administration
from admin.stack import gateway
from admin.stack.kafka import running_kafka
from admin.stack.supervisor import Supervisor
from bench.fleet.phases import FLEET
from bench.fleet.stored import NODES, TOPICS, StoredFleet, create_topics
from bench.processes import resident_bytes
from sluicemq.contracts import state_record
from sluicemq.contracts.state_record import GatewayState, RouterSeen
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.offsets import Offsets

_NODE = "coordinator1"


@dataclass(frozen=True)
class Start:
    """Until a coordinator is ready."""

    seconds: float
    mib: float


def measure_starts(folder: Path, devices: int) -> tuple[Start, Start]:
    """The start in an empty cluster, and the one with the devices. No router runs."""
    with running_kafka(folder / "kafka") as (broker, _):
        kafka = broker.bootstrap
        create_topics(kafka)
        with topic_administration(kafka) as administration:
            administration.create(TOPICS.of_node(_NODE))
        empty = _start(folder, kafka)
        fleet = StoredFleet(kafka, FLEET, devices)
        fleet.write_subscriptions()
        fleet.flush()
        _report_gateways(kafka)
        return empty, _start(folder, kafka)


def _start(folder: Path, kafka: str) -> Start:
    with Supervisor(folder / "logs") as supervisor:
        began_at = time.monotonic()
        supervisor.start(gateway.coordinator_part(_NODE, kafka))
        supervisor.wait_for(_NODE, gateway.COORDINATING, gateway.SECONDS_TO_START)
        seconds, pid = time.monotonic() - began_at, supervisor.pid(_NODE)
        return Start(seconds, resident_bytes(pid) / (1 << 20))


def _report_gateways(kafka: str) -> None:
    """Write the last status reports of the devices' gateways, which had seen the router's table at the log's end."""
    table = tuple(Offsets(kafka).ends(TOPICS.subscriptions).values())
    producer, now_ms = new_producer(kafka), epoch_ms()
    for node in NODES:
        state = GatewayState(
            node, now_ms, 5.0, node, now_ms, is_stopped=True, router=RouterSeen(table_version=table)
        )
        key, value = state_record.encode(state)
        producer.produce(TOPICS.states, value, key)
    producer.flush()
