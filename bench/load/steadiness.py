"""One set of clients at saturation, counted in slices: first with constant subscriptions, then beside churn."""

import asyncio
import math
import time
from dataclasses import dataclass

from bench.load.churn import Churn
from bench.load.deliveries import DeliveriesLoad, Traffic, connected
from bench.load.process import Measured, main
from bench.router_metrics import router_metrics


@dataclass(frozen=True)
class SteadinessLoad:
    """The generator's arguments."""

    host: str
    publish_port: int
    subscribe_port: int
    router_metrics: str
    """The URL."""
    warm_up: float
    slices: int
    """The slices of each phase."""
    slice_seconds: float = 4.0
    changes: int = 20
    """Subscription changes a second in the second phase."""


async def measure(load: SteadinessLoad) -> Measured:
    """Returns the phases `constant` and `changing`, and the messages sent minus those delivered."""
    churn = Churn(load.host, (load.publish_port, load.subscribe_port), load.changes)
    async with connected(DeliveriesLoad(load.host, load.publish_port, load.subscribe_port)) as traffic:
        async with asyncio.TaskGroup() as tasks:
            publishing = tasks.create_task(traffic.run(math.inf))
            await asyncio.sleep(load.warm_up)
            constant = await _phase(traffic, churn, load)
            churning = tasks.create_task(churn.run())
            changing = await _phase(traffic, churn, load)
            churning.cancel()
            publishing.cancel()
        await traffic.drain()
    return {"constant": constant, "changing": changing, "missing": traffic.missing}


async def _phase(traffic: Traffic, churn: Churn, load: SteadinessLoad) -> Measured:
    first = await asyncio.to_thread(router_metrics, load.router_metrics)
    rates, delays = [], []
    traffic.latencies.clear()
    changes, began_at = churn.changes, time.perf_counter()
    for _ in range(load.slices):
        slice_began_at = time.perf_counter()
        await asyncio.sleep(load.slice_seconds)
        rates.append(len(traffic.latencies) / (time.perf_counter() - slice_began_at))
        delays.append(max(traffic.latencies, default=load.slice_seconds))
        traffic.latencies.clear()
    change_rate = (churn.changes - changes) / (time.perf_counter() - began_at)
    last = await asyncio.to_thread(router_metrics, load.router_metrics)
    added = {name: last[name] - first[name] for name in first.keys() & last.keys()}
    completed = added.get("rollover_duration_seconds_count")
    return {
        "rates": rates,
        "longest_delays": delays,
        "rollovers": added.get("generation"),
        "rollover_seconds": added["rollover_duration_seconds_sum"] / completed if completed else None,
        "change_rate": change_rate,
    }


if __name__ == "__main__":
    main(SteadinessLoad, measure)
