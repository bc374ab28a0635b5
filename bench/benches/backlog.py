"""A device's return to a queue that is far longer than the store's cache, beside NATS."""

import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

from admin.stack.embedded import Stack
from bench.brokers import NATS, Broker, nats
from bench.environment import Environment
from bench.figures import Figure, Result, at_least, at_most
from bench.load.backlog import BacklogLoad
from bench.load.process import LoadError, Measured, run
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.stores import open_store

_TIMEOUT_SECONDS = 1_200.0


def measure_backlog(environment: Environment) -> Result:
    """A device returns to 200,000 queued messages among a million of others: its rate, and a bystander's latency."""
    result = Result("backlog", "A device returns to a long queue, QoS 1, 128 B")
    shared = environment.delivery_stack()
    environment.notify("warming up")
    shared.warm_up(environment.scale)
    ours = result.details["ours"] = _measure(environment, shared.broker, lambda: _wait_for_sink(shared.stack))
    with nats(environment.folder) as peer:
        theirs = result.details[NATS] = _measure(environment, peer, lambda: None) if peer else {}
    for name, key, unit, goal in (
        ("live rate", "live", "msg/s", None),
        ("rate of the return", "rate", "msg/s", None),
        ("return ÷ live", "ratio", "", at_least(0.5)),
        ("first message after", "first", "s", None),
        ("a bystander's p99", "p99", "s", at_most(1.0)),
        ("lost or duplicated", "missing", "", at_most(0)),
    ):
        result.figures.append(Figure(name, ours[key], unit, goal, {NATS: theirs.get(key)}))
    return result


def _measure(environment: Environment, broker: Broker, wait_until_stored: Callable[[], None]) -> Measured:
    messages = environment.million // 5
    load = BacklogLoad(broker.host, broker.ports[0], broker.subscribe_port, messages, 3 * environment.seconds)
    environment.notify(f"{broker.name}: queuing {messages:,} messages")
    away = run(load, _TIMEOUT_SECONDS)
    wait_until_stored()
    environment.notify(f"{broker.name}: the return")
    back = run(replace(load, phase="return"), _TIMEOUT_SECONDS)
    return away | back | {"ratio": back["rate"] / away["live"], "missing": away["missing"] + back["missing"]}


def _wait_for_sink(stack: Stack) -> None:
    """Until the store has trimmed the queue, as it has after any real absence."""
    ends = Offsets(stack.kafka).ends(KafkaTopics().persisted)
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    with closing(open_store(stack.store or "")) as store:
        for partition, end in ends.items():
            while (position := store.partition_position(partition)) is None or position.next_offset < end:
                if time.monotonic() > deadline:
                    raise LoadError("the sink does not catch up")
                time.sleep(1)
