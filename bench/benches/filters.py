"""One client with 20,000 filters: how long it takes, and whether other clients notice (I10)."""

from __future__ import annotations

from collections.abc import Callable

from bench.brokers import OURS, mosquitto
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.load.filters import FiltersLoad
from bench.load.process import Measured, run
from bench.stacks import kafka_alone
from bench.statistics import median

_COUNT = 20_000
_PER_PACKET = 500
_LINEAR = 1.5  # limit on the growth of the time per filter; linear work gives 1, quadratic work 10
_TIMEOUT = 90  # seconds for one case

_Cases = dict[str, list[Measured]]
"""One broker's rounds, by case."""


def measure_filters(environment: Environment) -> Result:
    """One client adds and removes 20,000 filters: its time, and a bystander's ping."""
    environment.stop_stack()
    count, folder = int(_COUNT * environment.scale), environment.folder
    settings = {"SLUICEMQ_PERSISTENCE_STORE": f"sqlite:///{folder}/filters.db"}
    found: dict[str, _Cases] = {}
    with (
        kafka_alone(folder / "filters") as kafka,
        kafka.gateway("gw1", settings) as (address, _),
        mosquitto(folder) as peer,
    ):
        ports = {OURS: address.port} | ({peer.name: peer.ports[0]} if peer else {})
        for port in ports.values():  # a cold start would make the small cases look slow
            run(FiltersLoad(address.host, port, count // 4, _PER_PACKET, is_persistent=True), _TIMEOUT)
        for number in range(environment.rounds):
            for name, port in ports.items():
                environment.notify(f"round {number + 1}: {name}")
                for case, load in _loads(address.host, port, count).items():
                    found.setdefault(name, {}).setdefault(case, []).append(run(load, _TIMEOUT))
    title = f"One client with {count:,} filters, one gateway without the router"
    figures = [one for kind in ("clean", "persistent") for one in _figures(environment, found, kind)]
    return Result("filters", title, figures, details=found)


def _loads(host: str, port: int, count: int) -> dict[str, FiltersLoad]:
    loads: dict[str, FiltersLoad] = {}
    for kind, is_persistent in (("clean", False), ("persistent", True)):
        loads |= {
            f"{kind} tenth": FiltersLoad(host, port, count // 10, _PER_PACKET, is_persistent),
            f"{kind} all": FiltersLoad(host, port, count, _PER_PACKET, is_persistent),
            f"{kind} pipelined": FiltersLoad(host, port, count // 4, 1, is_persistent),
            f"{kind} one packet": FiltersLoad(host, port, count, count, is_persistent, ends_subscribed=True),
        }
    return loads


def _figures(environment: Environment, found: dict[str, _Cases], kind: str) -> list[Figure]:
    def figure(name: str, unit: str, value: Callable[[_Cases], float], limit: float | None = None) -> Figure:
        values = {broker: value(cases) for broker, cases in found.items()}
        target = None if limit is None else at_most(limit)
        return Figure(f"{kind}: {name}", values[OURS], unit, target, environment.beside(values))

    def ping(name: str, case: str) -> Figure:
        return figure(
            f"bystander's longest ping, {name}",
            "ms",
            lambda cases: max(one["ping"] for one in cases[f"{kind} {case}"]) * 1e3,
            200.0,
        )

    def total(cases: _Cases, case: str = "all") -> float:
        return median(one["add"] + one["remove"] for one in cases[f"{kind} {case}"])

    def growth(cases: _Cases) -> float:
        return total(cases) / total(cases, "tenth") / 10

    def pipelined(cases: _Cases, session: str = kind) -> float:
        return median(one["add"] for one in cases[f"{session} pipelined"])

    def slowdown(cases: _Cases) -> float:
        return pipelined(cases) / pipelined(cases, "clean")

    figures = [
        ping(f"packets of {_PER_PACKET}", "all"),
        ping("packets of 1", "pipelined"),
        ping("one packet, reconnect, session end", "one packet"),
        figure(f"add and remove all, packets of {_PER_PACKET}", "s", total),
        figure("time per filter, relative to a tenth of the filters", "times", growth, _LINEAR),
        figure("a quarter of the filters as pipelined SUBSCRIBEs", "s", pipelined),
    ]
    if kind == "persistent":
        figures.append(figure("pipelined SUBSCRIBEs, relative to a clean session", "times", slowdown, 2.0))
    return figures
