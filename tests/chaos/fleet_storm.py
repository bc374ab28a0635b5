"""One storm on a running cluster, judged by what its clients saw. The chaos runs and the tests share it."""

import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace

from bench.fleet.bystander import Experience, running_bystander
from bench.fleet.devices import Fleet
from bench.fleet.links import Listeners
from bench.fleet.retrying import Attempts, Retries
from bench.fleet.statuses import StatusWatcher, wrong_statuses
from bench.fleet.waiting import until
from bench.load.connections import allow_files
from bench.load.process import LoadError

_SPARE_FILES = 1_000
_ARRIVAL_SECONDS = 1.0
_IMPATIENT = Retries(patience=3.0, pause=(0.2, 1.0))


@dataclass(frozen=True)
class Storm:
    """Many new devices that arrive at once."""

    name: str
    """The first level of their topics, and the prefix of their client ids. No earlier storm may have had it."""
    devices: int
    limit: float
    """Seconds for all to get in, and again for each later wait."""
    retries: Retries = _IMPATIENT


@dataclass(frozen=True)
class StormOutcome:
    """What the clients of a storm saw."""

    seconds: float
    """Until all devices were in, or else until the limit."""
    missing: int
    attempts: Attempts
    bystander: Experience
    watcher_disconnects: int
    """The lost connections of the subscriber to the statuses, which is a bystander too."""
    false_wills: Sequence[str]
    """The client ids of devices whose will was published while they were connected."""
    wrong_statuses: int = 0
    """Devices that were in, but whose retained status stayed `offline`. Checked only if none was missing."""
    unpublished_wills: int = 0
    """After the devices had dropped their links at the end. Checked only if none was missing."""

    @property
    def violations(self) -> list[str]:
        """What no storm may cause."""
        felt = self.bystander
        counts = {
            "devices that never got in": self.missing,
            "refusing CONNACKs": self.attempts.refusing_connacks,
            "connections that bystanders lost": felt.lost_connections + self.watcher_disconnects,
            "PINGREQs without an answer within the keep-alive": felt.late_pings,
            "wills of connected clients": len(self.false_wills) + felt.wills,
            "retained statuses that stayed offline": self.wrong_statuses,
            "wills that were not published": self.unpublished_wills,
        }
        return [f"{what}: {count:,}" for what, count in counts.items() if count]


async def run_storm(listeners: Listeners, storm: Storm) -> StormOutcome:
    """Let the devices arrive beside connected bystanders, and drop their links at the end. Their sessions remain.

    Raises:
        LoadError: A bystander could not connect before the storm.
    """
    allow_files(storm.devices + _SPARE_FILES)
    with closing(Fleet(storm.name, storm.devices, listeners, storm.retries)) as fleet:
        watcher = StatusWatcher(fleet, f"{storm.name}-watcher")
        watcher.start()
        try:
            if not await until(lambda: watcher.is_subscribed, storm.limit):
                raise LoadError("the subscriber to the statuses could not connect: see the broker's logs")
            outcome = await _arrive(fleet, watcher, storm)
            if outcome.missing:
                return outcome
            fleet.drop_links()
            await until(lambda: not watcher.online, storm.limit)
            return replace(outcome, unpublished_wills=len(watcher.online))
        finally:
            watcher.stop()


async def _arrive(fleet: Fleet, watcher: StatusWatcher, storm: Storm) -> StormOutcome:
    async with running_bystander(fleet.listeners) as bystander:
        began_at = time.monotonic()
        fleet.arrive_within(_ARRIVAL_SECONDS)
        await until(lambda: not fleet.missing, storm.limit)
        seconds, missing, wrong = time.monotonic() - began_at, fleet.missing, 0
        if not missing:
            # Once the live statuses have come, so have the wills that were published before them.
            await until(lambda: fleet.present <= watcher.online, storm.limit)
            wrong = await wrong_statuses(fleet, storm.limit)
        return StormOutcome(
            seconds=seconds,
            missing=missing,
            attempts=replace(fleet.attempts),
            bystander=await bystander.experience(),
            watcher_disconnects=watcher.attempts.closed_after_connack,
            false_wills=tuple(watcher.false_wills),
            wrong_statuses=wrong,
        )
