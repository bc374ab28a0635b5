"""Delivery latency when Kafka is a round trip away, as a managed cluster is."""

from admin.stack.embedded import StackOptions
from bench.brokers import broker_of
from bench.delivery_stack import TRICKLE, deliver
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.stacks import stack_behind_relay

_ROUND_TRIP = 0.01  # seconds
_WARM_UP_SECONDS = 12.0  # for each pattern
_RATE = 20  # messages a second, so that each message pays for its own round trips
_PATTERNS = ("clean", "shared")


def measure_distant_kafka(environment: Environment) -> Result:
    """Latency of clean sessions and a shared subscription, with a round trip of 10 ms to Kafka."""
    result = Result("distant-kafka", f"10 ms to Kafka: {_RATE} messages a second, QoS 1")
    environment.notify("starting a stack behind a relay")
    options = StackOptions(environment.folder / "distant-kafka", default_partitions=1)
    with stack_behind_relay(options) as (stack, relay):
        ours, scale = broker_of(stack), environment.scale
        for pattern in _PATTERNS:
            deliver(
                ours,
                pattern=pattern,
                publishers=10,
                rate=TRICKLE,
                warm_up=0,
                seconds=_WARM_UP_SECONDS * scale,
            )
        relay.round_trip, seconds = _ROUND_TRIP, 2 * environment.seconds
        clean, shared = (
            deliver(ours, pattern=pattern, publishers=10, rate=_RATE, warm_up=1, seconds=seconds)
            for pattern in _PATTERNS
        )
    result.figures = [
        Figure("clean, p50", clean["p50"] * 1e3, "ms"),
        Figure("shared, p50", shared["p50"] * 1e3, "ms", at_most(2 * clean["p50"] * 1e3)),
        Figure("lost or duplicated", abs(clean["missing"]) + abs(shared["missing"]), "", at_most(0)),
    ]
    result.details = {"clean": clean, "shared": shared}
    return result
