"""Stacks to measure on: the embedded one as users get it, one with a large subscription table, and a sink alone."""

import signal
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from admin.kafka_topics import topic_administration
from admin.stack import gateway, kafka, sink, valkey
from admin.stack.data_folder import DataFolder, locked_data_folder
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.gateway import MqttAddress, gateway_part
from admin.stack.kafka import KafkaBroker, running_kafka
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.router import router_part
from admin.stack.sink import Sinks, sink_part
from admin.stack.supervisor import Part, Supervisor
from admin.stack.valkey import ValkeyServer
from bench.relay import KafkaRelay
from bench.routes import NODE, create_node, mixed_filters, write_routes
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.topics import partition_count

PARTITIONS = 4
"""Partitions of `tbmq.msg.all`, as in the embedded stack."""


@contextmanager
def stack_with_routes(folder: Path, routes: int, batch_seconds: int) -> Iterator[Stack]:
    """The embedded stack with two gateways and `routes` synthetic routes."""
    with embedded_stack(StackOptions(folder, batch_seconds=batch_seconds, partitions=PARTITIONS)) as stack:
        topics = KafkaTopics()
        create_node(stack.kafka, topics)
        write_routes(stack.kafka, topics, ((filter, NODE) for filter in mixed_filters(routes)))
        yield stack


@contextmanager
def stack_behind_relay(options: StackOptions) -> Iterator[tuple[Stack, KafkaRelay]]:
    """An embedded stack whose components all reach Kafka through one relay, at first without a delay."""
    with (
        running_kafka(options.data / "kafka") as (broker, _),
        KafkaRelay(broker.bootstrap, delays_handshake=False) as relay,
        embedded_stack(
            replace(options, data=options.data / "stack", kafka=KafkaConnection(relay.bootstrap))
        ) as stack,
    ):
        stack.wait_ready("sink")
        yield stack, relay


@contextmanager
def extra_gateways(
    stack: Stack,
    nodes: Sequence[str],
    role: str = "combined",
    bootstrap: str | None = None,
    settings: Mapping[str, str] | None = None,
) -> Iterator[dict[MqttAddress, int]]:
    """Add gateways to a stack for the duration of a block; yields their addresses and process ids."""
    ports = free_ports(len(nodes))
    addresses = [MqttAddress(node, LOOPBACK, port) for node, port in zip(nodes, ports, strict=True)]
    with Supervisor(stack.supervisor.logs) as supervisor:
        for address in addresses:
            supervisor.start(gateway_part(address, bootstrap or stack.kafka, stack.store, settings, role))
        for node in nodes:
            supervisor.wait_for(node, gateway.ROUTED, gateway.SECONDS_TO_START)
        yield {address: supervisor.pid(address.node) for address in addresses}


@dataclass(frozen=True)
class SinkStack:
    """Kafka, a store, and the sink between them; no router, no gateways."""

    kafka: str
    store: str
    store_folder: Path
    partitions: int
    """The partitions of `tbmq.msg.persisted`."""
    supervisor: Supervisor

    @property
    def sink_pid(self) -> int:
        """The sink's JVM; its Python is a descendant."""
        return self.supervisor.pid("sink")

    def pause(self) -> None:
        """Suspend the sink."""
        self.supervisor.signal("sink", signal.SIGSTOP)

    def resume_and_time(self, wait: Callable[[], None]) -> float:
        """Resume the sink; returns the seconds until `wait` returns."""
        began_at = time.monotonic()
        self.supervisor.signal("sink", signal.SIGCONT)
        wait()
        return time.monotonic() - began_at


@contextmanager
def sink_stack(folder: Path) -> Iterator[SinkStack]:
    """Run the embedded stack's sink on an empty log."""
    with kafka_alone(folder) as alone:
        server, supervisor = ValkeyServer(folder / "valkey", *free_ports(1)), alone.supervisor
        supervisor.start(server.prepare())
        supervisor.wait_for("valkey", valkey.STARTED, valkey.SECONDS_TO_START)
        supervisor.start(sink_part(alone.data, alone.bootstrap, Sinks(server.url)))
        supervisor.wait_for("sink", sink.STARTED, sink.SECONDS_TO_START)
        partitions = partition_count(alone.bootstrap, KafkaTopics().persisted)
        yield SinkStack(alone.bootstrap, server.url, server.data, partitions, supervisor)


@dataclass(frozen=True)
class KafkaAlone:
    """A Kafka broker with the cluster's topics and no other component."""

    bootstrap: str
    data: DataFolder
    supervisor: Supervisor

    @contextmanager
    def gateway(self, node: str, settings: Mapping[str, str]) -> Iterator[tuple[MqttAddress, int]]:
        """A gateway for the time of the block: where it accepts clients, and its process id.

        Args:
            node: Its node id.
            settings: By the names of environment variables that docs/configuration.md lists.
        """
        address = MqttAddress(node, LOOPBACK, *free_ports(1))
        with topic_administration(self.bootstrap) as administration:
            administration.create(KafkaTopics().of_node(node))
        with Supervisor(self.data.logs, [self.data.lock]) as supervisor:
            supervisor.start(gateway_part(address, self.bootstrap, settings=settings))
            supervisor.wait_for(node, gateway.LISTENING, gateway.SECONDS_TO_START)
            yield address, supervisor.pid(node)


@contextmanager
def kafka_alone(folder: Path) -> Iterator[KafkaAlone]:
    """Kafka as the embedded stack has it, for gateways that are measured without a router."""
    kafka_port, controller_port = free_ports(2)
    broker = KafkaBroker(folder / "kafka", kafka_port, controller_port)
    with locked_data_folder(folder) as data, Supervisor(data.logs, [data.lock]) as supervisor:
        supervisor.start(broker.prepare())
        supervisor.wait_for("kafka", kafka.STARTED, kafka.SECONDS_TO_START)
        with topic_administration(broker.bootstrap) as administration:
            administration.create(KafkaTopics().shared(publish_partitions=PARTITIONS))
        yield KafkaAlone(broker.bootstrap, data, supervisor)


def with_memory(part: Part, memory: str) -> Part:
    """The router with a custom heap size, such as `2g`."""
    program, *options = part.command
    return replace(part, command=[program, "--driver-memory", memory, *options])


def spark_command(
    data: DataFolder, bootstrap: str, memory: str, script: Path, arguments: Sequence[str]
) -> Part:
    """Another Spark job with the router's very settings, so that the two can be compared."""
    part = with_memory(router_part(data, bootstrap, PARTITIONS), memory)
    words = list(part.command)
    job = next(place for place, word in enumerate(words) if word.endswith("job.py"))
    return replace(part, command=[*words[:job], str(script), *arguments])
