"""A device that is away while its messages come among those of others, and then returns. One process for each phase."""

import asyncio
import math
import time
from contextlib import suppress
from dataclasses import dataclass, replace

from bench.load import packets
from bench.load.client import Client, answering_client, forget_session
from bench.load.deliveries import DeliveriesLoad, Publisher, connected, observe
from bench.load.process import Measured, main
from bench.statistics import percentile

_DEVICE = "returning"
_OTHERS = 50
_BYSTANDERS, _BYSTANDER_RATE = 10, 200
_STALLED = 120.0  # seconds without a message, after which the rest counts as lost
_TICK = 0.002  # seconds


@dataclass(frozen=True)
class BacklogLoad:
    """The generator's arguments."""

    host: str
    publish_port: int
    subscribe_port: int
    messages: int
    """For the device. The others get five times as many."""
    seconds: float
    """For which the live rate is measured."""
    phase: str = "away"
    """`away` measures the live rate, and then publishes the backlog. `return` follows it."""

    def deliveries(self, **changes: object) -> DeliveriesLoad:
        """A load between the same nodes."""
        load = DeliveriesLoad(self.host, self.publish_port, self.subscribe_port, pattern="persistent")
        return replace(load, **changes)  # type: ignore[arg-type]


async def measure(load: BacklogLoad) -> Measured:
    """Run one phase."""
    return await (_stay_away(load) if load.phase == "away" else _return(load))


async def _stay_away(load: BacklogLoad) -> Measured:
    device = await answering_client(load.host, load.subscribe_port, _DEVICE, f"{_DEVICE}/+", clean=False)
    own_load = load.deliveries(pattern="none", tree=_DEVICE, seconds=load.seconds)
    async with connected(own_load) as own, connected(load.deliveries(publishers=_OTHERS)) as others:
        device.on_message = own.delivered
        live = await observe(own, own_load)
        await asyncio.sleep(1)  # for its last acknowledgements
        device.close()
        await _publish_evenly(own.publishers[: _OTHERS // 5], others.publishers, 5 * load.messages // _OTHERS)
        await others.drain()
        return {
            "live": live["messages"] / live["seconds"],
            "missing": abs(live["missing"]) + abs(others.missing),
        }


async def _publish_evenly(own: list[Publisher], others: list[Publisher], count: int) -> None:
    """So many messages from each, in step, so that the device's are spread over the whole log."""
    step = DeliveriesLoad.window // 2

    def has_room(room: int) -> bool:
        is_acknowledged = all(publisher.sent - publisher.completed <= room for publisher in own)
        return is_acknowledged and all(publisher.outstanding <= room for publisher in others)

    for sent in range(0, count, step):
        for publisher in (*own, *others):
            publisher.send(min(step, count - sent))
        while not has_room(step if sent + step < count else 0):  # noqa: ASYNC110 - cheaper than a wake-up for each message
            await asyncio.sleep(_TICK)


async def _return(load: BacklogLoad) -> Measured:
    async with connected(load.deliveries(publishers=_BYSTANDERS, rate=_BYSTANDER_RATE)) as bystanders:
        await bystanders.run(2.0)  # until their subscriptions are no longer new
        bystanders.latencies.clear()
        trickle = asyncio.create_task(bystanders.run(math.inf))
        measured = await _receive_backlog(load)
        trickle.cancel()
        with suppress(asyncio.CancelledError):
            await trickle
        await bystanders.drain()
        measured["missing"] += abs(bystanders.missing)
    await forget_session(load.host, load.subscribe_port, _DEVICE)
    return measured | {"p99": percentile(bystanders.latencies, 99)}


async def _receive_backlog(load: BacklogLoad) -> Measured:
    """The times count from the CONNECT, so they include the wait for the first message."""
    _, device = await asyncio.get_running_loop().create_connection(Client, load.host, load.subscribe_port)
    times = [time.perf_counter()]
    device.on_message = lambda _payload: times.append(time.perf_counter())
    device.hand_over()  # first, because messages can come in one read with the CONNACK
    device.write(packets.connect(_DEVICE, clean=False))
    while len(times) <= load.messages and time.perf_counter() - times[-1] < _STALLED:  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    device.close()
    began_at, *arrivals = times
    return {
        "rate": len(arrivals) / (arrivals[-1] - began_at) if arrivals else 0.0,
        "first": arrivals[0] - began_at if arrivals else _STALLED,
        "missing": abs(load.messages - len(arrivals)),
    }


if __name__ == "__main__":
    main(BacklogLoad, measure)
