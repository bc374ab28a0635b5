"""Takes a fleet through its phases on one broker, and measures each."""

import asyncio
import gc
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from dataclasses import astuple, dataclass, replace

from bench.fleet import backend, bystander, statuses
from bench.fleet.backend import Backend
from bench.fleet.brokers import FleetBroker, StackBroker
from bench.fleet.bystander import Bystander, running_bystander
from bench.fleet.cpu import ComponentCpu
from bench.fleet.devices import PAYLOAD_BYTES, Fleet, client_ids
from bench.fleet.options import VARIANTS, Variant
from bench.fleet.outcomes import PhaseOutcome, RunOutcome
from bench.fleet.retrying import Attempts, Retries
from bench.fleet.statuses import wrong_statuses
from bench.fleet.waiting import until
from bench.load.process import LoadError

STORMS = ("arrival", "return", "kill", "restart")
"""The phases in which devices connect."""
FLEET, _WARM_UP_FLEET = "fleet", "warm-up"
_WARM_UP_SHARE, _WARM_UP_PACE = 15, 100  # a fifteenth of the fleet's size: 10 s for the JIT compilers
_ARRIVAL_SECONDS = 5.0
_SETTLE_SECONDS = 30.0  # the longest wait for a status or a message that is merely late
_SECONDS_TO_CONNECT = 90.0
CHUNK_BYTES = 256 << 10
_IMAGE_BYTES = (1 << 20) - 100  # its packet is just within the default limit
_SINK_SECONDS = 20.0  # until the sink has stored a broadcast


@dataclass(frozen=True)
class Schedule:
    """What one fleet does."""

    devices: int
    phases: Sequence[str]
    """After `arrival`, which always comes first."""
    limit: float
    """Seconds for a phase."""
    patience: float = 10.0
    pace: int | None = None
    """Devices a second that arrive or return; None: all within 5 s."""
    quiet_seconds: float = 60.0
    checks_statuses: bool = True
    """That reads the statuses of all devices of the fleet's name."""
    variant: Variant = VARIANTS["plain"]
    """For the devices' requests."""

    @property
    def warm_up_devices(self) -> int:
        """The size of another fleet, which comes and goes first."""
        return max(1, self.devices // _WARM_UP_SHARE)

    @property
    def client_ids(self) -> list[str]:
        """The ids of all clients that will connect."""
        others = [backend.CLIENT_ID, backend.VISITOR_ID, statuses.CLIENT_ID, *bystander.CLIENT_IDS]
        return client_ids(FLEET, self.devices) + client_ids(_WARM_UP_FLEET, self.warm_up_devices) + others


async def run_phases(broker: FleetBroker, schedule: Schedule, on_line: Callable[[str], None]) -> RunOutcome:
    """Run the phases that a started broker can have, until devices are missing in one.

    Args:
        broker: Only a `StackBroker` has the phases `kill` and `router`.
        schedule: What the fleet does.
        on_line: Gets each phase's line as it ends, and then that of the losses.

    Raises:
        LoadError: The bystander or the backend could not connect to the idle broker.
    """
    retries, outcome = Retries(schedule.patience), RunOutcome()
    async with running_bystander(broker.listeners) as pair:
        with closing(Fleet(_WARM_UP_FLEET, schedule.warm_up_devices, broker.listeners, retries)) as others:
            others.arrive_at(_WARM_UP_PACE)
            await until(lambda: not others.missing, schedule.limit)
        with closing(
            Fleet(FLEET, schedule.devices, broker.listeners, retries, variant=schedule.variant)
        ) as fleet:
            application = Backend(fleet)
            application.start()
            gc.freeze()  # or each full collection would walk all devices
            try:
                if not await until(lambda: application.is_subscribed, _SECONDS_TO_CONNECT):
                    raise LoadError("the backend could not subscribe: see the broker's logs")
                phases = _Phases(broker, schedule, fleet, application, pair)
                for name in dict.fromkeys(("arrival", *schedule.phases)):
                    if name in phases.by_name:
                        outcome.phases[name] = phase = await phases.run(name)
                        on_line(f"{name}: {phase.text}")
                        if phase.missing:
                            break
                await phases.count_losses(outcome)
            finally:
                gc.unfreeze()
                application.stop()
    on_line(outcome.text)
    return outcome


class _Phases:
    def __init__(
        self,
        broker: FleetBroker,
        schedule: Schedule,
        fleet: Fleet,
        application: Backend,
        pair: Bystander,
    ) -> None:
        self._broker = broker
        self._schedule = schedule
        self._fleet = fleet
        self._backend = application
        self._bystander = pair
        self.by_name: dict[str, Callable[[], Awaitable[PhaseOutcome]]] = {
            "arrival": self._arrive_beside_visitor,
            "quiet": lambda: self._measure(lambda: asyncio.sleep(schedule.quiet_seconds, ())),
            "broadcasts": lambda: self._measure(lambda: self._broadcast(10)),
            "chunks": lambda: self._measure(lambda: self._broadcast(4, CHUNK_BYTES)),
            "image": lambda: self._count_bytes(self._measure(lambda: self._broadcast(1, _IMAGE_BYTES))),
            "queued-image": lambda: self._count_bytes(self._return_to_image()),
            "commands": lambda: self._measure(self._command_each),
            "return": lambda: self._measure(self._drop_and_return),
            "restart": lambda: self._measure_disruption(broker.restart),
        }
        if isinstance(broker, StackBroker):
            self.by_name["kill"] = lambda: self._measure_disruption(broker.kill_node)
            self.by_name["router"] = lambda: self._measure(lambda: self._command_after(broker.kill_router))

    async def run(self, name: str) -> PhaseOutcome:
        phase = await self.by_name[name]()
        if name not in STORMS or phase.missing or not self._schedule.checks_statuses:
            return phase
        return replace(phase, wrong_statuses=await wrong_statuses(self._fleet, _SETTLE_SECONDS))

    async def count_losses(self, outcome: RunOutcome) -> None:
        readings, application = set(self._fleet.acknowledged_readings), self._backend
        if self._fleet.missing:
            self._fleet.drop_links()  # or the storm would go on delaying the readings
        else:
            await until(lambda: not application.undelivered_commands(), _SETTLE_SECONDS)
            outcome.lost_commands = application.undelivered_commands()
        await until(lambda: readings <= application.readings, _SETTLE_SECONDS)
        outcome.lost_readings = len(readings - application.readings)

    async def _arrive_beside_visitor(self) -> PhaseOutcome:
        visitor = backend.Visitor(self._fleet)
        visitor.start()
        try:
            return replace(await self._measure(self._arrive), backend_wait=visitor.longest_wait)
        finally:
            visitor.stop()

    async def _arrive(self, *keys: bytes) -> Sequence[bytes]:
        if self._schedule.pace:
            self._fleet.arrive_at(self._schedule.pace)
        else:
            self._fleet.arrive_within(_ARRIVAL_SECONDS)
        return keys

    async def _broadcast(self, times: int, size: int = PAYLOAD_BYTES) -> Sequence[bytes]:
        return [self._backend.broadcast(size) for _ in range(times)]

    async def _command_each(self) -> Sequence[bytes]:
        return [self._backend.command_each()]

    async def _command_after(self, disrupt: Callable[[], None]) -> Sequence[bytes]:
        disrupt()
        return await self._command_each()

    async def _drop_and_return(self) -> Sequence[bytes]:
        self._fleet.drop_links()
        return await self._arrive()

    async def _count_bytes(self, phase: Awaitable[PhaseOutcome]) -> PhaseOutcome:
        if not (before := self._broker.written_bytes()):
            return await phase
        outcome = await phase
        await asyncio.sleep(_SINK_SECONDS)
        return replace(outcome, written_mib=(self._broker.written_bytes() - before) / (1 << 20))

    async def _return_to_image(self) -> PhaseOutcome:
        self._fleet.drop_links()
        key = self._backend.broadcast(_IMAGE_BYTES)
        await until(lambda: not self._backend.unacknowledged, self._schedule.limit)
        await asyncio.sleep(_SINK_SECONDS)
        return await self._measure(lambda: self._arrive(key))

    async def _measure_disruption(self, disrupt: Callable[[], None]) -> PhaseOutcome:
        """The time runs from the disruption until the last device is back, even if the broker is ready later."""
        began_at = time.monotonic()
        phase = await self._measure(lambda: asyncio.to_thread(disrupt), is_disruption=True)
        if phase.missing:
            return phase
        return replace(phase, seconds=max(0.0, self._fleet.last_in_at - began_at))

    async def _measure(
        self, begin: Callable[[], Awaitable[Sequence[bytes] | None]], is_disruption: bool = False
    ) -> PhaseOutcome:
        """Run `begin`, which returns the keys of the messages that every device must get, and wait for the fleet."""
        fleet, size = self._fleet, self._schedule.devices
        await self._bystander.experience()
        cpu, before = ComponentCpu(self._broker.processes), astuple(fleet.attempts)
        began_at, own_cpu = time.monotonic(), time.process_time()
        beginning = asyncio.ensure_future(begin())
        while not (await asyncio.wait([beginning], timeout=1.0))[0]:
            if is_disruption:  # processes are about to end
                cpu.read()
        groups = [fleet.present, *(fleet.receivers[key] for key in beginning.result() or ())]
        deadline = began_at + self._schedule.limit
        await until(lambda: min(map(len, groups)) == size, deadline - time.monotonic())
        return PhaseOutcome(
            seconds=time.monotonic() - began_at,
            missing=size - len(set.intersection(*groups)),
            attempts=Attempts(
                *(now - then for now, then in zip(astuple(fleet.attempts), before, strict=True))
            ),
            generator_cpu_ms=(time.process_time() - own_cpu) * 1e3 / size,
            cpu_ms={name: seconds * 1e3 / size for name, seconds in cpu.seconds().items()},
            bystander=await self._bystander.experience(),
        )
