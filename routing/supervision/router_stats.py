"""A router's state and statistics since it started.

The supervisor writes the fields without a lock, so another thread may read some of them before others have changed.
"""

import json
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from sluicemq.contracts.sizing import heap_for_routes
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.failure_history import FailureHistory

STARTING, STANDBY, RUNNING, ROLLING_OVER = "starting", "standby", "running", "rolling_over"
WAITING, RESTARTING, FAILED, STOPPED = "waiting_for_kafka", "restarting", "failed", "stopped"


@dataclass
class RouterStats:
    """One run of the router."""

    state: str = STARTING
    """One of the names above."""
    generation_started_at_ms: int = 0
    rollovers: int = 0
    postponed_rollovers: int = 0
    """Because the generation was behind, there was no gateway, or the successor failed."""
    failed_rollovers: int = 0
    """Since the last one that succeeded."""
    last_rollover_ms: int | None = None
    """How long the last one took, from the first marker until the former generation had ended."""
    restarts: int = 0
    """Query restarts, excluding rollovers."""
    last_failure: str | None = None
    routed: Mapping[int, int] = field(default_factory=dict)
    """By partition of `tbmq.msg.all`: all before this offset is routed."""
    changed: threading.Event = field(default_factory=threading.Event)
    """Set when something has happened; the status reporter clears it."""
    is_active: bool = False
    takeovers: int = 0
    heap_mib: int = 0
    """The smaller of the driver's and the executors'; 0 if it is unknown."""
    most_routes: int | None = None
    """The largest table that Spark can broadcast; None if it is unknown."""
    routes: int = 0
    """In the latest table."""
    is_out_of_memory: bool = False
    """Whether a query has failed for that since the last rollover that succeeded."""
    slot_shortage: str | None = None
    """Why Spark's task slots are too few, with the remedy."""
    history: FailureHistory = field(default_factory=FailureHistory)
    _rollover_began_at: float = 0.0

    @property
    def heap_ratio(self) -> float:
        """The heap that the table should have, divided by the one that it has."""
        return heap_for_routes(self.routes) / self.heap_mib if self.heap_mib else 0.0

    def enter(self, state: str) -> None:
        """Change the state. `STANDBY` gives up the active role."""
        if state == STANDBY:
            self.is_active = False
        if state != self.state:
            self.state = state
            self.changed.set()

    def activated(self, took_over: bool) -> None:
        """The router has claimed the active role; `took_over` if another one had it."""
        self.is_active = True
        self.takeovers += took_over
        if self.state == STANDBY:
            self.state = STARTING
        self.changed.set()

    def query_started(self) -> None:
        """A generation's query has been started."""
        self.generation_started_at_ms = epoch_ms()
        self.changed.set()

    def rollover_began(self) -> None:
        """Record the start of a rollover."""
        self._rollover_began_at = time.monotonic()
        self.enter(ROLLING_OVER)

    def rollover_failed(self, why: str) -> None:
        """The successor could not be started, or did not catch up."""
        self.failed_rollovers += 1
        self.last_failure = why

    def rollover_ended(self, routed: Mapping[int, int] | None) -> None:
        """Record the end of a rollover: the successor's start offsets, or None if it was postponed."""
        if routed is None:
            self.postponed_rollovers += 1
        else:
            self.rollovers += 1
            self.failed_rollovers = 0
            self.is_out_of_memory = False
            self.last_rollover_ms = round(1000 * (time.monotonic() - self._rollover_began_at))
            self.routed = routed
        self.enter(RUNNING)

    def query_ended(self, why: str) -> None:
        """Record a query failure that leads to a restart."""
        self.restarts += 1
        self.history.failed(why)
        self.last_failure = why
        self.enter(RESTARTING)

    def process_failed(self, why: str) -> None:
        """Record why the router exits."""
        if self.state not in (RESTARTING, FAILED):  # which have counted the failure
            self.history.failed(why)
        self.last_failure = why
        self.enter(FAILED)

    def progressed(self, progress: Any, topic: str) -> None:
        """Record the end offsets from Spark's progress report for the last batch."""
        try:
            ends = json.loads(progress.sources[0].endOffset)[topic]
            self.routed = {int(partition): int(offset) for partition, offset in ends.items()}
        except AttributeError, IndexError, KeyError, TypeError, ValueError:
            return  # nothing yet
