"""The stack on which deliveries are measured. Consecutive benches share it, because its warm-up takes minutes."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from admin.stack.embedded import Stack, StackOptions, embedded_stack
from bench.brokers import Broker, broker_of
from bench.load.deliveries import APPLICATION_PREFIX, DeliveriesLoad
from bench.load.process import Measured, run

TRICKLE = 200
"""Messages a second at which latency is measured."""
GATEWAY_SETTINGS = {"SLUICEMQ_APPLICATION_CLIENTS": f"{APPLICATION_PREFIX}.*"}
_PATTERNS = ("clean", "persistent", "shared")
_COLD_SECONDS = 20.0
_WARM_UP_SECONDS = 30.0  # for each pattern, at saturation, for the JIT compilers
_TIMEOUT_SECONDS = 300.0


@dataclass
class DeliveryStack:
    """Two gateways and one partition, as `sluicemq up` starts them."""

    stack: Stack
    broker: Broker
    cold: Measured
    """A trickle in the first 20 s after the start."""
    warm_patterns: set[str] = field(default_factory=set)

    def warm_up(self, scale: float) -> None:
        """Saturate the stack with each pattern that has not run yet."""
        warm_up(self.broker, scale, [pattern for pattern in _PATTERNS if pattern not in self.warm_patterns])
        self.warm_patterns.update(_PATTERNS)


def warm_up(broker: Broker, scale: float, patterns: Sequence[str] = _PATTERNS) -> None:
    """Saturate a broker with each pattern."""
    for pattern in patterns:
        deliver(broker, pattern=pattern, warm_up=0, seconds=_WARM_UP_SECONDS * scale)


@contextmanager
def delivery_stack(folder: Path, scale: float) -> Iterator[DeliveryStack]:
    """Start the stack, and measure its first seconds."""
    options = StackOptions(folder, default_partitions=1, gateway_settings=GATEWAY_SETTINGS)
    with embedded_stack(options) as stack:
        broker = broker_of(stack)
        cold = deliver(broker, rate=TRICKLE, warm_up=0, seconds=_COLD_SECONDS * scale)
        stack.wait_ready("sink")
        yield DeliveryStack(stack, broker, cold)


def deliver(broker: Broker, **changes: object) -> Measured:
    """Run a `DeliveriesLoad` with these arguments, from the broker's first node to its last."""
    load = DeliveriesLoad(broker.host, broker.ports[0], broker.subscribe_port, processes=broker.processes)
    return run(replace(load, **changes), _TIMEOUT_SECONDS)  # type: ignore[arg-type]
