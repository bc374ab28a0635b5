"""What presence costs: the connect rate of a gateway with and without it, in alternating rounds."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import uvloop

from admin.stack.embedded import Stack, StackOptions, embedded_stack
from bench.environment import Environment
from bench.figures import Bars, Figure, Result, at_least
from bench.load.process import LoadError, Measured, run
from bench.load.visits import VisitsLoad
from bench.stacks import PARTITIONS, extra_gateways
from bench.statistics import median
from edge.client import Client
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.formats.system_topics import PRESENCE

_CLIENTS = 8_000
_WARM_UP_PASSES = 4  # until Kafka and the router have compiled their code
_GOAL = 0.85
_TIMEOUT = 120.0
_BACK_END = "backend"
_SETTINGS = {"SLUICEMQ_APPLICATION_CLIENTS": _BACK_END}


def measure_presence(environment: Environment) -> Result:
    """Clients connect and leave at once, so each causes two messages. The gateway restarts for each measurement."""
    clients = max(int(_CLIENTS * environment.scale), 8)
    result = Result("presence", f"Presence: {clients:,} clients connect to one gateway and disconnect")
    environment.stop_stack()
    on: list[Measured] = []
    off: list[Measured] = []
    options = StackOptions(
        environment.folder / "presence", gateways=0, partitions=PARTITIONS, gateway_settings=_SETTINGS
    )
    with embedded_stack(options) as stack:
        stack.wait_ready("sink")
        environment.notify("warming up")
        with _gateway(stack, clients, has_presence=True) as load:
            run(replace(load, passes=_WARM_UP_PASSES), _TIMEOUT)
        for number in range(environment.rounds):
            for has_presence in (False, True) if number % 2 else (True, False):
                environment.notify(f"round {number + 1}: presence {'on' if has_presence else 'off'}")
                with _gateway(stack, clients, has_presence=has_presence) as load:
                    (on if has_presence else off).append(run(load, _TIMEOUT))
        environment.notify("with a subscriber")  # last, because its route would stay in the router's table
        with _gateway(stack, clients, has_presence=True) as load:
            subscribed = uvloop.run(_with_back_end(load))
    ratios = [_rate(with_presence) / _rate(other) for with_presence, other in zip(on, off, strict=True)]
    rates = {
        "without presence": median(map(_rate, off)),
        "with presence": median(map(_rate, on)),
        "with presence and an APPLICATION that receives it": _rate(subscribed),
    }
    rounds = "rounds: " + ", ".join(f"{ratio:.2f}" for ratio in ratios)
    result.figures = [
        Figure("connect rate with presence / without", median(ratios), "", at_least(_GOAL), note=rounds),
        *(Figure(f"connects {name}", value, "clients/s") for name, value in rates.items()),
        *(
            Figure(
                f"the gateway's CPU {name} presence",
                median(run["cpu"]["gateway"] / run["messages"] for run in of) * 1e6,
                "µs/client",
            )
            for name, of in (("without", off), ("with", on))
        ),
    ]
    result.plots = [Bars("CONNECT rate", "clients per second", rates)]
    result.details = {"on": on, "off": off, "subscribed": subscribed}
    return result


@contextmanager
def _gateway(stack: Stack, clients: int, *, has_presence: bool) -> Iterator[VisitsLoad]:
    """Run the stack's only gateway, and yield the load for it once it serves every partition."""
    settings = _SETTINGS | {"SLUICEMQ_PRESENCE": str(has_presence).lower()}
    with extra_gateways(stack, ["gw1"], settings=settings) as gateways:
        [(address, pid)] = gateways.items()
        watch = {"gateway": pid} | {name: stack.supervisor.pid(name) for name in ("kafka", "router")}
        load = VisitsLoad(address.host, address.port, "visitor", clients, watch=watch)
        run(replace(load, prefix="first", clients=clients // 8), _TIMEOUT)
        yield load


async def _with_back_end(load: VisitsLoad) -> Measured:
    """Raises `LoadError` unless a persistent subscriber gets both messages of each client."""
    received: set[bytes] = set()
    complete = asyncio.Event()

    def receive(packet: Publish) -> None:
        if load.prefix in packet.topic:
            received.add(packet.payload)
        if len(received) == 2 * load.clients:
            complete.set()

    connect = Connect(_BACK_END, ProtocolVersion.V3_1_1, clean_start=False)
    back_end = await Client.connect(load.host, load.port, connect, receive)
    try:
        await back_end.subscribe(Subscription(PRESENCE, 1))
        measured = await asyncio.to_thread(run, load, _TIMEOUT)
        await asyncio.wait_for(complete.wait(), _TIMEOUT)
    except TimeoutError:
        raise LoadError(f"only {len(received):,} of {2 * load.clients:,} presence messages arrived") from None
    finally:
        back_end.drop()
    return measured


def _rate(measured: Measured) -> float:
    return float(measured["messages"] / measured["seconds"])
