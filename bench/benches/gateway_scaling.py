"""Whether the work for one persistent message grows with the number of gateways (I13)."""

from collections.abc import Mapping, Sequence

from admin.stack.gateway import MqttAddress
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.load.pairs import PairsLoad
from bench.load.process import run
from bench.processes import CpuMeter, name_of, tree
from bench.stacks import extra_gateways
from bench.statistics import median
from bench.store_watch import StoreWatch

_MESSAGES = 30_000
_TIMEOUT_SECONDS = 120.0

Costs = dict[str, float]
"""CPU microseconds per message, by process."""


def measure_gateway_scaling(environment: Environment) -> Result:
    """Total CPU per persistent message with 6 combined gateways against 2."""
    stack = environment.stack()
    # Two gateways before and after, so that JVMs that are still warming up favour neither side.
    half = (environment.rounds + 1) // 2
    two = [_costs(environment, stack.mqtt, {}) for _ in range(half)]
    environment.notify("adding four gateways")
    with extra_gateways(stack, ["gw3", "gw4", "gw5", "gw6"]) as extra:
        placements = {"clients on 2 of them": stack.mqtt, "clients on all": [*stack.mqtt, *extra]}
        _await_rebalance([*stack.mqtt, *extra])
        six = {
            name: [_costs(environment, used, extra) for _ in range(environment.rounds)]
            for name, used in placements.items()
        }
    _await_rebalance(stack.mqtt)
    two += [_costs(environment, stack.mqtt, {}) for _ in range(half)]

    result = Result("gateway-scaling", "CPU of all processes per persistent message, QoS 1, 256 B")
    result.figures = [_total("2 gateways", two)]
    for name, rounds in six.items():
        ratio = median(_totals(rounds)) / median(_totals(two))
        result.figures += [
            _total(f"6 gateways, {name}", rounds),
            Figure(f"6 against 2, {name}", ratio, "×", at_most(1.2)),
        ]
    result.details = {"2 gateways": two, "6 gateways": six}
    return result


def _await_rebalance(gateways: Sequence[MqttAddress]) -> None:
    """A small load completes only when its partitions have owners again."""
    run(_load(gateways, 1_200), _TIMEOUT_SECONDS)


def _load(gateways: Sequence[MqttAddress], messages: int) -> PairsLoad:
    return PairsLoad(gateways[0].host, [address.port for address in gateways], messages)


def _costs(environment: Environment, used: Sequence[MqttAddress], extra: Mapping[MqttAddress, int]) -> Costs:
    """One burst, from the first CONNECT until the sink has caught up."""
    stack = environment.stack()
    assert stack.store is not None  # noqa: S101 - the shared stack has one
    roots = [*map(stack.pid, stack.supervisor.names), *extra.values()]
    with StoreWatch(stack.store, stack.kafka) as watch:
        meter = CpuMeter({name_of(pid): pid for root in roots for pid in tree(root)})
        messages = run(_load(used, int(_MESSAGES * environment.scale)), _TIMEOUT_SECONDS)["messages"]
        # The last offset may be a transaction marker, which the sink never sees.
        watch.wait_until_stored(
            {number: max(0, end - 1) for number, end in watch.ends().items()}, _TIMEOUT_SECONDS
        )
        return {name: seconds / messages * 1e6 for name, seconds in meter.seconds().items()}


def _totals(rounds: Sequence[Costs]) -> list[float]:
    return [sum(costs.values()) for costs in rounds]


def _total(name: str, rounds: Sequence[Costs]) -> Figure:
    totals = _totals(rounds)
    return Figure(
        name, median(totals), "µs/msg", note=f"{min(totals):.0f} to {max(totals):.0f} in {len(totals)} rounds"
    )
