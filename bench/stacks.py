"""The embedded stack with a subscription table, behind a relay or with more nodes, and its topics alone."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from admin.kafka_topics import topic_administration
from admin.stack import gateway
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.gateway import MqttAddress, gateway_part
from admin.stack.kafka import running_kafka
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor
from bench.relay import KafkaRelay
from bench.routes import mixed_filters, write_routes
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.settings_log import SettingsLog

PARTITIONS = 4
"""Partitions of `tbmq.msg.all`, as in the embedded stack."""
SMALL_TABLE = 1_000
"""Routes."""


@contextmanager
def stack_with_routes(folder: Path, batch_seconds: int) -> Iterator[Stack]:
    """The embedded stack with two gateways and `SMALL_TABLE` synthetic routes."""
    with embedded_stack(StackOptions(folder, batch_seconds=batch_seconds, partitions=PARTITIONS)) as stack:
        write_routes(stack.kafka, mixed_filters(SMALL_TABLE))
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


def create_shared_topics(bootstrap: str, topics: KafkaTopics) -> None:
    """Prepare a cluster on a Kafka that runs alone."""
    with topic_administration(bootstrap) as administration:
        administration.create(topics.shared(publish_partitions=PARTITIONS))
    SettingsLog(bootstrap, topics).write_version()


def with_memory(part: Part, memory: str) -> Part:
    """The router with a custom heap size, such as `2g`."""
    program, *options = part.command
    return replace(part, command=[program, "--driver-memory", memory, *options])
