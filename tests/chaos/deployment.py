"""The stack under test: every component reaches Kafka through its own relay, and some edges have a spool."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace

from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.gateway import node_ids
from admin.stack.supervisor import Part
from bench.relay import KafkaRelay
from tests.chaos.history import Node

LEASE_SECONDS = 15
"""Short, so that a run has time for outages beyond it."""


@dataclass(frozen=True)
class Deployment:
    """A running stack, and the means to break it."""

    stack: Stack
    targets: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """By kind of fault, the components that it can hit."""
    relays: Mapping[str, KafkaRelay] = field(default_factory=dict)
    """By component."""
    spools: Mapping[str, Sequence[int]] = field(default_factory=dict)
    """By spooling edge, the QoS levels of persistent sessions that it acknowledges from its spool."""
    parts: Mapping[str, Part] = field(default_factory=dict)
    """By component, how to start it again."""

    @property
    def nodes(self) -> dict[str, Node]:
        """Where clients can connect."""
        return {
            address.node: Node(
                address.host,
                address.port,
                address.node.startswith("edge"),
                tuple(self.spools.get(address.node, ())),
            )
            for address in self.stack.mqtt
        }

    @contextmanager
    def slowed(self, round_trip: float) -> Iterator[None]:
        """Add so many seconds to every Kafka request, for the duration of a block."""
        for relay in self.relays.values():
            relay.round_trip = round_trip
        try:
            yield
        finally:
            for relay in self.relays.values():
                relay.round_trip = 0.0


def targets_of(gateways: int, edges: int) -> dict[str, list[str]]:
    """The components that each fault target stands for. `router` is resolved to the active one later."""
    names = node_ids("edge", edges)
    return {
        "gateway": node_ids("gw", gateways),
        "spool": names[0::3],
        "edge": names[1::3],
        "spool-qos2": names[2::3],
        **{name: [name] for name in ("router", "sink", "kafka", "valkey")},
    }


@contextmanager
def relayed_stack(
    options: StackOptions, on_event: Callable[[str], None], variables: Mapping[str, str] | None = None
) -> Iterator[Deployment]:
    """Run an embedded stack with relays and spools, and `variables` for each part. Raises as `embedded_stack` does."""
    targets = targets_of(options.gateways, options.edges)
    spools = {edge: [1] for edge in targets["spool"]} | {edge: [1, 2] for edge in targets["spool-qos2"]}
    relays: dict[str, KafkaRelay] = {}
    parts: dict[str, Part] = {}

    def customize(part: Part) -> Part:
        command, environment = list(part.command), {**part.environment, **(variables or {})}
        address = command.index("--kafka") + 1
        relays[part.name] = running_relays.enter_context(KafkaRelay(command[address]))
        command[address] = relays[part.name].bootstrap
        if part.name in spools:
            command += ["--spool", str(options.data / "spools" / part.name)]
            environment["SLUICEMQ_SPOOL_QOS2"] = "true" if 2 in spools[part.name] else "false"
        parts[part.name] = replace(part, command=command, environment=environment)
        return parts[part.name]

    settings = {**options.gateway_settings, "SLUICEMQ_LEASE_SEC": str(LEASE_SECONDS)}
    options = replace(options, customize=customize, gateway_settings=settings)
    with ExitStack() as running_relays, embedded_stack(options, on_event) as stack:
        yield Deployment(stack, targets, relays, spools, parts)
