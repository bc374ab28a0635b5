"""Whether the broker keeps serving while Kafka is slow (I17)."""

import asyncio
import time
from collections.abc import Mapping

import uvloop

from admin.stack.embedded import Stack, StackOptions
from admin.stack.gateway import SECONDS_TO_START
from admin.stack.health_watch import watching_health
from bench.environment import Environment
from bench.figures import Figure, Result, Target, at_least, at_most
from bench.load.deliveries import DeliveriesLoad
from bench.load.process import run
from bench.relay import KafkaRelay
from bench.slowdown import CONNECT_INTERVAL, KINDS, Clients
from bench.stacks import stack_behind_relay

# All in seconds.
_NORMAL_ROUND_TRIP = 0.01  # as to a managed Kafka
_WARM_UP, _IDLE = 25.0, 3.0
_SLOW, _RESTART_AT = 75.0, 10.0
_AFTER, _AFTER_BASELINE = 75.0, 15.0
_GRANT = 30.0  # only CONNECTs that begin this long before the slowdown's end are counted
_SETTLE = 60.0

_NO_HARM = dict.fromkeys(
    ("lost messages", "unacknowledged messages", "dropped clients", "false wills", "unplanned restarts"),
    at_most(0),
)
_GOALS: Mapping[float, Mapping[str, Target]] = {
    1.0: {
        "delivered, clean": at_least(60),
        "delivered, persistent": at_least(60),
        "delivered, shared": at_least(50),
        "CONNECTs granted within 30 s": at_least(14),
        **_NO_HARM,
    },
    2.1: {"delivered, clean": at_least(55), "delivered, persistent": at_least(55), **_NO_HARM},
}
"""By round trip."""


def measure_slow_kafka(environment: Environment) -> Result:
    """Service at Kafka round trips of 1 s and 2.1 s while a gateway restarts."""
    scale = environment.scale
    title = (
        f"Kafka is slow for {_SLOW * scale:g} s: a message a second, and {_counted_connects(scale)} CONNECTs"
    )
    result = Result("slow-kafka", title)
    options = StackOptions(
        environment.folder / "slow-kafka", default_partitions=1, statistics=True, administration=True
    )
    environment.notify("starting a stack behind a relay")
    # The same components and Kafka clients as in `sluicemq up`.
    with (
        stack_behind_relay(options) as (stack, relay),
        watching_health(stack.connection, stack.topics.prefix, environment.notify),
    ):
        stack.wait_ready("admin")
        first, second = stack.mqtt
        warm_up = DeliveriesLoad(
            first.host, first.port, second.port, publishers=10, rate=200, seconds=_WARM_UP * scale
        )
        run(warm_up, 180)
        relay.round_trip = _NORMAL_ROUND_TRIP
        time.sleep(_IDLE)

        def measure(round_trip: float, after: float) -> dict[str, float]:
            environment.notify(f"round trip {round_trip:g} s")
            return uvloop.run(_slow_down(stack, relay, round_trip, after, scale))

        baseline = measure(_NORMAL_ROUND_TRIP, _AFTER_BASELINE)
        for round_trip, goals in _GOALS.items():
            result.figures += [
                Figure(
                    f"{round_trip:g} s: {name}",
                    value,
                    "s" if name.startswith("afterwards") else "",
                    goals.get(name),
                    {"round trip 10 ms": baseline[name]},
                )
                for name, value in measure(round_trip, _AFTER).items()
            ]
    return result


async def _slow_down(
    stack: Stack, relay: KafkaRelay, round_trip: float, after: float, scale: float
) -> dict[str, float]:
    """Slow Kafka down and restart the second gateway, while clients use the first."""
    clients, restarts = Clients(stack.mqtt[0]), _restarts(stack)
    async with clients.connected():
        relay.round_trip = round_trip
        async with clients.active():
            await asyncio.sleep(_RESTART_AT * scale)
            planned = stack.terminate(stack.mqtt[1].node)
            await asyncio.sleep((_SLOW - _RESTART_AT) * scale)
            end, relay.round_trip = time.monotonic(), _NORMAL_ROUND_TRIP
            await asyncio.sleep(after * scale)
        await clients.settle(_SETTLE)
    await asyncio.to_thread(stack.wait_restarted, stack.mqtt[1].node, planned, SECONDS_TO_START)
    seen = clients.seen
    return {
        **{f"delivered, {kind}": seen.delivered(kind, end) for kind in KINDS},
        "CONNECTs granted within 30 s": seen.granted(_counted_connects(scale), _GRANT),
        "afterwards, until deliveries are normal": seen.deliveries_normal_after(end),
        "lost messages": seen.missing,
        "unacknowledged messages": seen.unacknowledged,
        "dropped clients": seen.dropped,
        "false wills": seen.wills,
        "unplanned restarts": _restarts(stack) - restarts - 1,
    }


def _counted_connects(scale: float) -> int:
    return int((_SLOW - _GRANT) * scale / CONNECT_INTERVAL) + 1


def _restarts(stack: Stack) -> int:
    return sum(map(stack.restarts, stack.supervisor.names))
