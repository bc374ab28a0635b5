"""How long messages wait when the active router fails, with a standby and with a single router that is restarted.

Each fault's window lasts until the failed router is a standby again, so it includes that router's start on the same
machine. A stack with two routers delays a restart by 5 s, which is subtracted from the single router's figure.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.kafka import running_kafka
from admin.stack.router import SECONDS_TO_START, SECONDS_TO_TAKE_OVER
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.load.steady import RATE, SteadyTraffic
from bench.routes import mixed_filters, write_routes
from bench.stacks import PARTITIONS, SMALL_TABLE, create_shared_topics
from sluicemq.contracts.kafka_topics import KafkaTopics

_PEER = "one router"
_IDLE_SECONDS = 45.0
"""Steady traffic before the first fault; long enough for the standby to refresh a small table once."""
_SETTLE_SECONDS = 3.0


def measure_router_failover(environment: Environment) -> Result:
    """The longest message delay after kill -9, SIGSTOP and SIGTERM of the active router, at 1,000 routes."""
    environment.notify(f"starting two routers on {SMALL_TABLE:,} routes")
    with _stack(environment.folder / "router-failover") as stack:
        figures = asyncio.run(_Failovers(environment, stack).measure())
    title = f"Router failover, {SMALL_TABLE:,} routes, {RATE} messages a second"
    return Result("router-failover", title, figures)


@contextmanager
def _stack(folder: Path) -> Iterator[Stack]:
    with running_kafka(folder / "kafka") as (broker, _):  # so that both routers start with the whole table
        create_shared_topics(broker.bootstrap, KafkaTopics())
        write_routes(broker.bootstrap, mixed_filters(SMALL_TABLE))
    options = StackOptions(folder, gateways=1, partitions=PARTITIONS, persistence=False, routers=2)
    with embedded_stack(options) as stack:
        yield stack


class _Failovers:
    """One run of all faults under the same traffic."""

    def __init__(self, environment: Environment, stack: Stack) -> None:
        self._environment, self._stack = environment, stack
        [gateway] = stack.mqtt
        self._traffic = SteadyTraffic(gateway.host, gateway.port)

    async def measure(self) -> list[Figure]:
        async with self._traffic.flowing():
            await self._standby()
            await asyncio.sleep(_SETTLE_SECONDS + _IDLE_SECONDS * self._environment.scale)
            killed = await self._longest_delay("kill -9", self._kill)
            paused = await self._longest_delay("SIGSTOP and SIGCONT", self._pause)
            terminated = await self._longest_delay("SIGTERM", self._terminate)
            await asyncio.to_thread(self._stack.stop_standbys)
            alone = await self._longest_delay(f"kill -9 of {_PEER}", self._kill)
        return [
            Figure(
                "longest delay after kill -9", killed, "s", at_most(5), {_PEER: alone - SECONDS_TO_TAKE_OVER}
            ),
            Figure("longest delay after SIGSTOP and SIGCONT", paused, "s", at_most(5)),
            Figure("longest delay after SIGTERM", terminated, "s", at_most(1)),
            *(
                Figure(f"messages {error}", count, "", at_most(0), note=f"of {len(self._traffic.due_at):,}")
                for error, count in self._traffic.errors().items()
            ),
        ]

    async def _longest_delay(self, name: str, fault: Callable[[str], Awaitable[None]]) -> float:
        active = await asyncio.to_thread(self._stack.active_router)
        began_at = time.monotonic()
        await fault(active)
        await asyncio.sleep(_SETTLE_SECONDS)
        await self._traffic.caught_up()
        samples = self._traffic.samples(began_at)
        if not samples or samples[-1].sent_at < began_at + _SETTLE_SECONDS / 2:
            raise RuntimeError(f"deliveries did not resume after {name}")
        worst = max(samples, key=lambda sample: sample.latency)
        self._environment.notify(
            f"{name}: {worst.latency:.2f} s, for a message sent at {worst.sent_at - began_at:+.1f} s"
        )
        return worst.latency

    async def _kill(self, router: str) -> None:
        await asyncio.to_thread(
            self._stack.wait_restarted, router, self._stack.kill(router), SECONDS_TO_START
        )

    async def _terminate(self, router: str) -> None:
        await asyncio.to_thread(
            self._stack.wait_restarted, router, self._stack.terminate(router), SECONDS_TO_START
        )

    async def _pause(self, router: str) -> None:
        self._stack.pause(router)
        await asyncio.sleep(_SETTLE_SECONDS)
        await self._traffic.caught_up()
        await asyncio.sleep(_SETTLE_SECONDS)
        self._stack.resume(router)
        await self._standby()

    async def _standby(self) -> str:
        deadline = time.monotonic() + SECONDS_TO_START
        while not (standbys := await asyncio.to_thread(self._stack.routers_in_role, "standby")):
            if time.monotonic() > deadline:
                raise RuntimeError(f"no router became a standby within {SECONDS_TO_START:.0f} s")
            await asyncio.sleep(0.5)
        return standbys[0]
