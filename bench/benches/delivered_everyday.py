"""Light traffic, calls and idling, with Kafka's requests, which hardly depend on the machine."""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from itertools import product
from pathlib import Path
from statistics import median
from typing import Any

import psutil
import uvloop

from bench.brokers import OURS, Broker
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.jvm import kafka_requests
from bench.load.calls import calls, lone_connects, lone_subscribes
from bench.load.deliveries import DeliveriesLoad, Requests, measure
from bench.load.process import Measured
from bench.processes import name_of
from bench.up import python_of, running_up

_WARM_UP_SECONDS = 15.0  # for each load
_WARM_UP: tuple[tuple[str, dict[str, int]], ...] = (
    ("clean", {}),
    ("persistent", {}),
    ("persistent", {"qos": 2}),
    ("persistent", {"rate": 1_000}),
    ("clean", {}),
    ("persistent", {"qos": 2, "rate": 200}),
    ("shared", {}),
    ("clean", {}),
)
"""A load without a rate saturates. Most do, because the JVMs compile only after many messages."""
_VALUES: dict[str, tuple[str, Callable[[Measured], float]]] = {
    "p50": ("ms", lambda run: run["p50"] * 1e3),
    "CPU": ("cores", lambda run: sum(run["cpu"].values()) / run["seconds"]),
    "rate": ("msg/s", lambda run: run["messages"] / run["seconds"]),
    "Kafka requests per message": ("", lambda run: sum(run["requests"].values()) / run["messages"]),
    "Kafka requests": ("/s", lambda run: sum(run["requests"].values()) / run["seconds"]),
}


@dataclass(frozen=True)
class _Stack:
    broker: Broker
    requests: Requests


_Load = Callable[[_Stack, float], Coroutine[Any, Any, Measured]]


def _deliveries(pattern: str, **shape: Any) -> _Load:
    async def run(stack: _Stack, seconds: float) -> Measured:
        broker = stack.broker
        addresses = broker.host, broker.ports[0], broker.subscribe_port
        load = DeliveriesLoad(
            *addresses, pattern, warm_up=2, seconds=seconds, processes=broker.processes, **shape
        )
        return await measure(load, stack.requests)

    return run


def _one_in_flight(qos: int) -> _Load:
    """Its clients swap gateways halfway, because a subscriber on its forwarder's node saves a round trip."""
    load = _deliveries("persistent", qos=qos, publishers=1, window=1, name=f"alone{qos}")

    async def run(stack: _Stack, seconds: float) -> Measured:
        swapped = replace(stack, broker=replace(stack.broker, ports=stack.broker.ports[::-1]))
        first, second = await load(stack, seconds / 2), await load(swapped, seconds / 2)
        return {
            "messages": first["messages"] + second["messages"],
            "seconds": first["seconds"] + second["seconds"],
            "missing": abs(first["missing"]) + abs(second["missing"]),
            "requests": dict(Counter(first["requests"]) + Counter(second["requests"])),
        }

    return run


def _calls(rate: int) -> _Load:
    return lambda stack, seconds: calls(stack.broker.host, stack.broker.ports, rate, seconds)


async def _connects(stack: _Stack, seconds: float) -> Measured:
    return await lone_connects(stack.broker.host, stack.broker.ports, seconds)


async def _subscribes(stack: _Stack, seconds: float) -> Measured:
    return await lone_subscribes(stack.broker.host, stack.broker.ports, seconds)


async def _idle(stack: _Stack, seconds: float) -> Measured:
    before = stack.requests()
    await asyncio.sleep(seconds)
    return {"requests": dict(stack.requests() - before), "seconds": seconds, "missing": 0}


def _cases() -> Iterator[tuple[str, _Load, Sequence[str]]]:
    """Each load, with the names of the values that it reports."""
    light = ("CPU", "p50", "Kafka requests per message")
    for pattern in ("clean", "persistent"):
        yield f"{pattern}, saturated", _deliveries(pattern), ["rate"]
        for speed in (2_000, 200):
            yield f"{pattern} at {speed:,}/s", _deliveries(pattern, rate=speed), light
    yield "shared, saturated", _deliveries("shared"), ["rate"]
    yield "shared at 200/s", _deliveries("shared", rate=200), light
    yield "QoS 2, saturated", _deliveries("persistent", qos=2), ["rate"]
    yield "QoS 2 at 200/s", _deliveries("persistent", qos=2, rate=200), light
    for qos in (1, 2):
        yield f"one in flight, QoS {qos}", _one_in_flight(qos), ["rate", "Kafka requests per message"]
    yield "a lone CONNECT", _connects, ["p50"]
    yield "idle", _idle, ["Kafka requests"]
    # These come last, because changed subscriptions cause rollovers.
    yield "a lone SUBSCRIBE", _subscribes, ["p50"]
    for speed in (50, 200):
        yield f"{speed} calls/s", _calls(speed), ["p50"]


def measure_delivered_everyday(environment: Environment) -> Result:
    """CPU, latency and Kafka requests of light traffic, QoS 2 and calls, beside a --baseline."""
    result = Result("delivered-everyday", "Everyday traffic, 128 B")
    with ExitStack() as running:
        stacks = [
            running.enter_context(_running(name, source, environment.folder / f"everyday-{name}"))
            for name, source in environment.checkouts.items()
        ]
        environment.notify("warming up")
        warm_ups = result.details["warm-up"] = {name: list[Measured]() for name in environment.checkouts}
        for (pattern, shape), stack in product(_WARM_UP, stacks):
            warm_up = _deliveries(pattern, **shape)(stack, _WARM_UP_SECONDS * environment.scale)
            warm_ups[stack.broker.name].append(uvloop.run(warm_up))
        for name, load, values in _cases():
            environment.notify(name)
            result.details[name] = _alternate(environment, stacks, load)
            result.figures += [_figure(name, value, result.details[name]) for value in values]
    errors = sum(abs(run["missing"]) for rounds in result.details.values() for run in rounds[OURS])
    result.figures.append(Figure("lost or duplicated", errors, "", at_most(0)))
    return result


@contextmanager
def _running(name: str, source: Path, data: Path) -> Iterator[_Stack]:
    with running_up(data, source=source, python=python_of(source)) as up:
        processes = {name_of(child.pid): child.pid for child in psutil.Process(up.pid).children()}
        [kafka] = (pid for label, pid in processes.items() if label.startswith("kafka"))
        with kafka_requests(kafka) as requests:
            ports = tuple(address["port"] for address in up.ready["mqtt"])
            yield _Stack(Broker(name, ports, up.pid, processes), requests)


def _alternate(environment: Environment, stacks: Sequence[_Stack], load: _Load) -> dict[str, list[Measured]]:
    rounds: dict[str, list[Measured]] = {}
    for _ in range(environment.rounds):
        for stack in stacks:
            rounds.setdefault(stack.broker.name, []).append(uvloop.run(load(stack, environment.seconds)))
    return rounds


def _figure(name: str, value: str, rounds: dict[str, list[Measured]]) -> Figure:
    unit, value_of = _VALUES[value]
    values = {broker: list(map(value_of, found)) for broker, found in rounds.items()}
    peers = {broker: median(found) for broker, found in values.items() if broker != OURS}
    return Figure(f"{name}, {value}", median(values[OURS]), unit, peers=peers, rounds=values)
