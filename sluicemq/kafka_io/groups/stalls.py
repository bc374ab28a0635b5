"""Tracks why a group member is not working, and since when (I16)."""

import logging
import time
from collections.abc import Callable, Iterable
from concurrent.futures import CancelledError
from dataclasses import dataclass, field

from confluent_kafka import KafkaException

from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_config.timeouts import Backoff
from sluicemq.telemetry.health import Failure

log = logging.getLogger(__name__)

STALLED_SECONDS = 30.0
"""A stall is reported after this; a broker failover with the reload that follows takes less."""
_RECOVERY = 40  # round trips to join the group and to load a partition
_PROBATION = 3.0  # seconds after a load, within which a record that failed before is fetched again

Subject = int | str
"""A partition number, or a name for anything else that can stall."""


@dataclass
class _Stall:
    reason: str
    since: float
    backoff: Backoff = field(default_factory=Backoff)
    pause: float = 0.0
    loaded_at: float | None = None


class Stalls:
    """Written by the polling thread; any thread may call `failure`."""

    def __init__(
        self,
        name: str,
        retriable: tuple[type[Exception], ...] = (),
        clock: Callable[[], float] = time.monotonic,
        limit: Callable[[float, float], float] = lambda seconds, _round_trips: seconds,
    ) -> None:
        """`limit` is the cluster's `RoundTrip.limit`."""
        self._name = name
        self._clock = clock
        self._limit = limit
        self._retriable = (KafkaException, KafkaIOError, CancelledError, *retriable)
        self._stalls: dict[Subject, _Stall] = {}

    def begin(self, subject: Subject, reason: str) -> None:
        """Start the clock, unless it is running."""
        self._stalls.setdefault(subject, _Stall(reason, self._clock()))

    def end(self, subject: Subject) -> None:
        """Stop the clock."""
        self._stalls.pop(subject, None)

    def failed(self, subjects: Iterable[Subject], what: str, error: BaseException) -> None:
        """Log a failure and make it the reason of these stalls."""
        traceback = None if isinstance(error, self._retriable) else error
        log.warning("%s: %s; retrying: %s", self._name, what, error, exc_info=traceback)
        for subject in subjects:
            stall = self._stalls.setdefault(subject, _Stall("", self._clock()))
            stall.reason = f"{what}: {error}"
            stall.pause = stall.backoff.pause()
            stall.loaded_at = None

    def loaded(self, partition: int) -> None:
        """A partition is being fetched again. That alone does not end its stall: the same batch may fail again."""
        if (stall := self._stalls.get(partition)) is not None and stall.loaded_at is None:
            stall.loaded_at = self._clock()

    def processed(self) -> None:
        """A batch succeeded."""
        for subject, stall in list(self._stalls.items()):
            if stall.loaded_at is not None and self._clock() - stall.loaded_at >= _PROBATION:
                self.end(subject)

    @property
    def is_clear(self) -> bool:
        """Whether nothing is stalled or on probation."""
        return not self._stalls

    def backoff(self, subject: Subject) -> float:
        """Seconds to wait before the next attempt."""
        stall = self._stalls.get(subject)
        return 0.0 if stall is None else stall.pause

    def failure(self) -> Failure | None:
        """The oldest stall, if it has lasted too long; a `sluicemq.telemetry.health.Check`."""
        oldest = min(self._stalls.copy().values(), key=lambda stall: stall.since, default=None)
        if oldest is None or (seconds := self._clock() - oldest.since) < self._limit(
            STALLED_SECONDS, _RECOVERY
        ):
            return None
        return Failure(f"{self._name}: {oldest.reason}", time.time() - seconds)
