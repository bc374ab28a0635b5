"""Delivered messages per second and their latency, on the stack of `sluicemq up`, beside Mosquitto, NATS and HiveMQ."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from statistics import median

from bench.brokers import HIVEMQ, MOSQUITTO, NATS, OURS, Broker, hivemq, mosquitto, nats
from bench.delivery_stack import GATEWAY_SETTINGS, TRICKLE, deliver, warm_up
from bench.environment import Environment
from bench.figures import Figure, Result, Rounds, at_least, at_most
from bench.load.deliveries import DeliveriesLoad
from bench.load.process import Measured
from bench.stacks import extra_gateways


@dataclass(frozen=True)
class _Saturation:
    name: str
    pattern: str
    goal: float | None = None
    """As a multiple of Mosquitto's rate."""
    publishers: int = 50
    window: int = 50
    qos: int = 1
    peers: tuple[str, ...] = (MOSQUITTO,)


@dataclass(frozen=True)
class _Trickle:
    name: str
    pattern: str
    p50_ms: float
    p99_ms: float
    cores: float | None = None
    qos: int = 1
    peers: tuple[str, ...] = (MOSQUITTO,)


def measure_delivered(environment: Environment) -> Result:
    """Delivered messages per second, latency and CPU: 50 publishers on one gateway, subscribers on another."""
    result = Result("delivered", "Delivered messages, QoS 1, 128 B")
    both = (MOSQUITTO, NATS)
    with _comparing(environment, result) as comparison:
        shared = environment.delivery_stack()
        ours = shared.broker
        comparison.saturate(ours, _Saturation("clean sessions", "clean", 0.75))
        comparison.saturate(ours, _Saturation("persistent sessions", "persistent", 0.45, peers=both))
        comparison.saturate(ours, _Saturation("shared subscription", "shared", 0.45))
        comparison.saturate(ours, _Saturation("persistent QoS 2", "persistent", qos=2))
        clean = comparison.trickle(ours, _Trickle("clean", "clean", 3.5, 15, 0.3))
        for trickle in (
            _Trickle("shared", "shared", 2 * clean["p50"], 2 * clean["p99"]),
            _Trickle("persistent", "persistent", 5, 25, 0.6, peers=both),
            _Trickle("persistent QoS 2", "persistent", 15, 60, qos=2),
        ):
            comparison.trickle(ours, trickle)
        result.figures.append(Figure("p50 in the first 20 s", shared.cold["p50"] * 1e3, "ms", at_most(8.0)))
        comparison.errors += abs(shared.cold["missing"])
    return result


def measure_delivered_fan_in(environment: Environment) -> Result:
    """Delivered messages per second from 5,000 devices to one APPLICATION."""
    result = Result("delivered-fan-in", "Delivered messages of many devices, QoS 1, 128 B")
    with _comparing(environment, result) as comparison:
        case = _Saturation("5,000 devices to one APPLICATION", "fan-in", publishers=5_000, window=1)
        comparison.saturate(environment.delivery_stack().broker, case)
    return result


def measure_delivered_edges(environment: Environment) -> Result:
    """Delivered messages per second: 50 publishers on one edge, subscribers on another."""
    result = Result("delivered-edges", "Delivered messages on edges, QoS 1, 128 B")
    with _comparing(environment, result) as comparison:
        shared = environment.delivery_stack()
        with extra_gateways(shared.stack, ["edge1", "edge2"], "edge", settings=GATEWAY_SETTINGS) as edges:
            processes = shared.broker.processes | {address.node: pid for address, pid in edges.items()}
            ours = replace(shared.broker, ports=tuple(address.port for address in edges), processes=processes)
            for pattern in ("clean", "persistent"):
                comparison.saturate(ours, _Saturation(f"{pattern} sessions on edges", pattern))
    return result


def _rates(rounds: Sequence[Measured]) -> list[float]:
    return [run["messages"] / run["seconds"] for run in rounds]


@contextmanager
def _comparing(environment: Environment, result: Result) -> Iterator[_Comparison]:
    """Warm the stack up and start the peers. The last figure counts the errors of all loads."""
    shared = environment.delivery_stack()
    environment.notify("warming up")
    shared.warm_up(environment.scale)
    with ExitStack() as running:
        peers = {
            MOSQUITTO: running.enter_context(mosquitto(environment.folder)),
            NATS: running.enter_context(nats(environment.folder)),
        }
        if environment.has_hivemq:
            peers[HIVEMQ] = jvm = running.enter_context(hivemq(environment.folder))
            warm_up(jvm, environment.scale)
        comparison = _Comparison(environment, result, peers)
        yield comparison
    result.plots.append(Rounds(result.title, [figure for figure in result.figures if figure.rounds]))
    result.figures.append(Figure("lost or duplicated", comparison.errors, "", at_most(0)))


class _Comparison:
    """Runs each load on our broker and its peers in turn, and adds the figures to a result."""

    def __init__(self, environment: Environment, result: Result, peers: Mapping[str, Broker | None]) -> None:
        self.errors = 0
        self._environment, self._result, self._peers = environment, result, peers
        self._in_every_case = (HIVEMQ,) if HIVEMQ in peers else ()

    def saturate(self, ours: Broker, case: _Saturation) -> None:
        self._environment.notify(case.name)
        shape = {
            "pattern": case.pattern,
            "publishers": case.publishers,
            "window": case.window,
            "qos": case.qos,
        }
        rounds: dict[str, list[Measured]] = {}
        for _ in range(self._environment.rounds):
            for broker in self._brokers(ours, case.peers):
                rounds.setdefault(broker.name, []).append(self._run(broker, self._environment.seconds, shape))
        self._result.details[case.name] = rounds
        rates = {name: _rates(found) for name, found in rounds.items()}
        medians = {name: median(found) for name, found in rates.items()}
        costs = {
            name: median(run["cpu"][name] / max(run["messages"], 1) * 1e6 for run in rounds[OURS])
            for name in ours.processes
        }
        note = f"{min(rates[OURS]):,.0f} to {max(rates[OURS]):,.0f}; µs of CPU per message: " + ", ".join(
            f"{name} {cost:.0f}" for name, cost in costs.items() if cost >= 1
        )
        goal = at_least(case.goal * medians[MOSQUITTO]) if case.goal and MOSQUITTO in medians else None
        peers = {peer: medians.get(peer) for peer in (*case.peers, *self._in_every_case)}
        self._result.figures.append(Figure(case.name, medians[OURS], "msg/s", goal, peers, note, rates))

    def trickle(self, ours: Broker, case: _Trickle) -> dict[str, float]:
        """Returns our `p50` and `p99` in ms, and `CPU` in cores."""
        name = f"{case.name} at {TRICKLE}/s"
        self._environment.notify(name)
        shape = {"pattern": case.pattern, "qos": case.qos, "rate": TRICKLE}
        # Our tail comes from periodic work, so it needs the longer run.
        found = {
            broker.name: self._run(broker, (3 if broker is ours else 1) * self._environment.seconds, shape)
            for broker in self._brokers(ours, case.peers)
        }
        self._result.details[name] = {broker: [runs_of_broker] for broker, runs_of_broker in found.items()}
        values = {
            broker: {
                "p50": runs_of_broker["p50"] * 1e3,
                "p99": runs_of_broker["p99"] * 1e3,
                "CPU": sum(runs_of_broker["cpu"].values()) / runs_of_broker["seconds"],
            }
            for broker, runs_of_broker in found.items()
        }
        for what, unit, goal in (
            ("p50", "ms", case.p50_ms),
            ("p99", "ms", case.p99_ms),
            ("CPU", "cores", case.cores),
        ):
            peers = {
                peer: values[peer][what] if peer in values else None
                for peer in (*case.peers, *self._in_every_case)
            }
            target = None if goal is None else at_most(goal)
            self._result.figures.append(Figure(f"{name}, {what}", values[OURS][what], unit, target, peers))
        return values[OURS]

    def _brokers(self, ours: Broker, peers: Sequence[str]) -> list[Broker]:
        return [ours, *filter(None, (self._peers[name] for name in (*peers, *self._in_every_case)))]

    def _run(self, broker: Broker, seconds: float, shape: Mapping[str, object]) -> Measured:
        has_jit_compiler = broker.name in (OURS, HIVEMQ)
        unmeasured = DeliveriesLoad.warm_up if has_jit_compiler else 0.5
        measured = deliver(broker, **shape, seconds=seconds, warm_up=unmeasured * self._environment.scale)
        if broker.name == OURS:
            self.errors += abs(measured["missing"])
        return measured
