"""How long two generations run side by side.

The successor starts at proven offsets, so the predecessor may stop at any time without a loss (generations.py). While
both run, every message is routed and read twice. So they overlap only as long as that shortens the clients' wait.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass

from pyspark.sql.streaming.query import StreamingQuery

from routing.errors import QueryError
from routing.supervision.generations import SourceOffsets
from sluicemq.kafka_io.drain_barrier import DrainBarrier

SECONDS_TO_ANSWER = 10.0
"""How long each marker is awaited; another follows."""
CATCH_UP_SHARE = 0.5
"""A successor that is writing gets this share of its start-up time to catch up. With spare CPU, that is enough."""
SECONDS_TO_START = 600.0
"""As `spark.sql.broadcastTimeout`. A successor that is silent for longer waits for its predecessor's task slots."""
_FAILURE_SECONDS = 0.5


@dataclass(frozen=True)
class PreparedQuery:
    """A generation's query before its start."""

    start: Callable[[], StreamingQuery]
    skip_to: Callable[[SourceOffsets], None] | None = None
    """Makes the running query skip all before some proven offsets; None if it cannot (skipping.py)."""


@dataclass
class Overlap:
    """A successor that has just been started beside its predecessor."""

    successor: StreamingQuery
    generation: int
    barrier: DrainBarrier
    is_interrupted: Callable[[], bool]
    """Whether the predecessor has ended, or has to."""
    is_outdated: Callable[[], bool]
    """Whether a target topic has failed or returned since the successor was planned."""
    skip_routed: Callable[[], None]
    """Makes the successor skip what the predecessor has routed by now, if that is worth a proof."""
    must_catch_up: bool
    """Set if the successor writes to other topics or starts far back. It skips nothing then."""

    def wait(self) -> bool:
        """Return when the predecessor should stop: True if the successor routes, False if nothing does for now.

        Raises:
            QueryError, StreamingQueryException: The successor is of no use, and the predecessor has to continue.
        """
        began_at = time.monotonic()
        if not self.must_catch_up:
            self.skip_routed()  # while Spark plans, or the successor would begin with a burst of duplicates
        while not self._catches_up(began_at):
            if self.successor.awaitTermination(_FAILURE_SECONDS):  # type: ignore[arg-type]
                raise QueryError("the next generation ended before it had caught up")
            if self.is_interrupted():
                return False
            if not self._is_writing() and time.monotonic() - began_at > SECONDS_TO_START:
                return False
            if self.is_outdated():
                raise QueryError("a target topic failed or returned before the next generation had caught up")
        return True

    def _catches_up(self, began_at: float) -> bool:
        def is_ready() -> bool:
            return self._is_writing() and not self.must_catch_up

        self.barrier.cancelled = lambda: is_ready() or self._has_ended()
        if self.barrier.is_live(self.generation, SECONDS_TO_ANSWER):
            return True
        if not is_ready():
            return False
        seconds = CATCH_UP_SHARE * (time.monotonic() - began_at)
        self.skip_routed()
        self.barrier.cancelled = self._has_ended
        if not self.barrier.is_live(self.generation, seconds):
            self.skip_routed()
        return not self._has_ended()

    def _is_writing(self) -> bool:
        return self.generation in self.barrier.answering

    def _has_ended(self) -> bool:
        return self.is_interrupted() or not self.successor.isActive
