"""The loads of `delivered` beside an earlier release, with Kafka's requests, which hardly depend on the machine."""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import product
from pathlib import Path
from typing import Any

import psutil
import uvloop

from bench.brokers import OURS, Broker
from bench.environment import Environment
from bench.figures import Figure, Result, Target, at_least, at_most
from bench.fleet.brokers import export_commit
from bench.jvm import kafka_requests
from bench.load.calls import calls, lone_connects
from bench.load.deliveries import DeliveriesLoad, Requests, measure
from bench.load.process import ROOT, Measured
from bench.processes import name_of
from bench.statistics import median
from bench.up import running_up

_RELEASE, _COMMIT = "0.4.0", "61346aa5"
_WARM_UP_SECONDS = 15.0  # for each load
_WARM_UP: tuple[tuple[str, dict[str, int]], ...] = (
    ("clean", {}),
    ("persistent", {}),
    ("persistent", {"qos": 2}),
    ("persistent", {"rate": 1_000}),
    ("clean", {}),
    ("persistent", {"qos": 2, "rate": 200}),
    ("persistent", {}),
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
_Goals = dict[str, Callable[[float], Target | None]]
"""By the name of a value, its target given the release's."""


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


async def _idle(stack: _Stack, seconds: float) -> Measured:
    before = stack.requests()
    await asyncio.sleep(seconds)
    return {"requests": dict(stack.requests() - before), "seconds": seconds, "missing": 0}


def _cases() -> Iterator[tuple[str, _Load, _Goals]]:
    def rate(times: float) -> _Goals:
        return {"rate": lambda theirs: at_least(times * theirs)}

    counted: _Goals = {"Kafka requests per message": lambda _: None}
    light: _Goals = {"CPU": lambda theirs: at_most(0.65 * theirs), "p50": lambda theirs: at_most(theirs + 8)}
    qos_2: _Goals = {"CPU": lambda theirs: at_most(0.7 * theirs), "p50": lambda theirs: at_most(0.6 * theirs)}
    for pattern in ("clean", "persistent"):
        yield f"{pattern}, saturated", _deliveries(pattern), rate(1)
        for speed in (2_000, 200):
            yield f"{pattern} at {speed:,}/s", _deliveries(pattern, rate=speed), light | counted
    yield "QoS 2, saturated", _deliveries("persistent", qos=2), rate(1.5)
    yield "QoS 2 at 200/s", _deliveries("persistent", qos=2, rate=200), qos_2 | counted
    for qos, times in ((1, 1), (2, 1.5)):
        yield f"one in flight, QoS {qos}", _one_in_flight(qos), rate(times) | counted
    yield "a lone CONNECT", _connects, {"p50": at_most}
    yield "idle", _idle, {"Kafka requests": lambda theirs: at_most(0.5 * theirs)}


def measure_delivered_everyday(environment: Environment) -> Result:
    """CPU, latency and Kafka requests of light traffic, QoS 2 and calls, beside release 0.4.0."""
    result = Result("delivered-everyday", f"Everyday traffic beside {_RELEASE}, 128 B")
    environment.stop_stack()
    folder = environment.folder / "everyday"
    release = export_commit(_COMMIT, folder / "source")
    with _running(OURS, ROOT, folder / "ours") as ours, _running(_RELEASE, release, folder / "old") as old:
        environment.notify("warming up")
        warm_ups = result.details["warm-up"] = {OURS: list[Measured](), _RELEASE: list[Measured]()}
        for (pattern, shape), stack in product(_WARM_UP, (ours, old)):
            warm_up = _deliveries(pattern, **shape)(stack, _WARM_UP_SECONDS * environment.scale)
            warm_ups[stack.broker.name].append(uvloop.run(warm_up))

        def compare(name: str, load: _Load, goals: _Goals) -> None:
            environment.notify(name)
            result.details[name] = _alternate(environment, (ours, old), load)
            result.figures += _figures(name, result.details[name], goals)

        for case in _cases():
            compare(*case)
        compare("50 calls/s", _calls(50), {"p50": lambda _: None})
        bound = at_most(3 * (result.figures[-1].value or 0))
        compare("200 calls/s", _calls(200), {"p50": lambda _: bound})
    errors = sum(abs(run["missing"]) for rounds in result.details.values() for run in rounds[OURS])
    result.figures.append(Figure("lost or duplicated", errors, "", at_most(0)))
    return result


@contextmanager
def _running(name: str, source: Path, data: Path) -> Iterator[_Stack]:
    with running_up(data, source=source) as up:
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


def _figures(name: str, rounds: dict[str, list[Measured]], goals: _Goals) -> Iterator[Figure]:
    for what, goal in goals.items():
        unit, value_of = _VALUES[what]
        values = {broker: list(map(value_of, found)) for broker, found in rounds.items()}
        ours, theirs = median(values[OURS]), median(values[_RELEASE])
        yield Figure(f"{name}, {what}", ours, unit, goal(theirs), {_RELEASE: theirs}, rounds=values)
