"""What syncing costs. One stack switches between both settings, so that the rounds alternate."""

from collections import defaultdict
from statistics import median

from admin.stack.embedded import Stack
from admin.stack.stack_kafka import StackKafka
from bench.delivery_stack import TRICKLE, deliver
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from sluicemq.configuration.startup import configured_switch
from sluicemq.contracts.syncing import FSYNC_VARIABLE
from sluicemq.contracts.topic_overrides import TopicOverrides

_UNSYNCED = f"{FSYNC_VARIABLE}=false"
_CASES = {
    "clean": {"pattern": "clean", "qos": 1},
    "persistent": {"pattern": "persistent", "qos": 1},
    "shared": {"pattern": "shared", "qos": 1},
    "persistent QoS 2": {"pattern": "persistent", "qos": 2},
}


def measure_fsync(environment: Environment) -> Result:
    """Delivered messages per second and their latency, by default and with SLUICEMQ_FSYNC=false."""
    result = Result("fsync", "The price of surviving a power cut, 128 B")
    shared = environment.delivery_stack()
    shared.warm_up(environment.scale)
    found: dict[tuple[str, str], dict[bool, list[float]]] = defaultdict(lambda: defaultdict(list))
    timing = {"seconds": environment.seconds, "warm_up": 2 * environment.scale}
    errors = 0
    for syncs in (False, True) * environment.rounds:
        environment.notify("synced" if syncs else "not synced")
        _switch(shared.stack, syncs)
        for name, shape in _CASES.items():
            saturated = deliver(shared.broker, **shape, **timing)
            trickle = deliver(shared.broker, **shape, **timing, rate=TRICKLE)
            found[name, "msg/s"][syncs].append(saturated["messages"] / saturated["seconds"])
            for percentile in ("p50", "p99"):
                found[f"{name} at {TRICKLE}/s, {percentile}", "ms"][syncs].append(trickle[percentile] * 1e3)
            errors += abs(saturated["missing"]) + abs(trickle["missing"])
    _switch(shared.stack, configured_switch(FSYNC_VARIABLE))
    for (name, unit), rounds in found.items():
        result.figures.append(
            Figure(name, median(rounds[True]), unit, None, {_UNSYNCED: median(rounds[False])})
        )
    result.figures.append(Figure("lost or duplicated", errors, "", at_most(0)))
    return result


def _switch(stack: Stack, syncs: bool) -> None:
    """As `sluicemq up` does when it starts with the other setting."""
    overrides = TopicOverrides.beside_broker(address.node for address in stack.mqtt)
    if not syncs:
        overrides += TopicOverrides.unsynced()
    kafka = StackKafka(stack.connection, stack.topics, overrides, is_embedded=True)
    kafka.prepare_topics([], None, lambda _event: None)
