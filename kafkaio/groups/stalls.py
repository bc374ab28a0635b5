"""Tracks why a group member is not working, and since when (I16)."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from confluent_kafka import KafkaException

from kafkaio.errors import KafkaIOError
from telemetry.health import Failure

log = logging.getLogger(__name__)

STALLED_SECONDS = 30.0
"""A stall is reported after this; a broker failover with the reload that follows takes about half as long."""
_PROBATION = 3.0  # seconds after a load, within which a record that failed before is fetched again
_BACKOFF = 0.1  # seconds before a retry
_STALLED_BACKOFF = 3.0  # the same once the stall is reported

Subject = int | str
"""A partition number, or a name for anything else that can stall."""


@dataclass
class _Stall:
    reason: str
    since: float
    has_failed: bool = False
    loaded_at: float | None = None


class Stalls:
    """Written by the polling thread; any thread may call `failure`."""

    def __init__(
        self,
        name: str,
        retriable: tuple[type[Exception], ...] = (),
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._name, self._clock = name, clock
        self._retriable = (KafkaException, KafkaIOError, *retriable)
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
            since = self._stalls[subject].since if subject in self._stalls else self._clock()
            self._stalls[subject] = _Stall(f"{what}: {error}", since, has_failed=True)

    def loaded(self, partition: int) -> None:
        """A partition is being fetched again. That alone does not end its stall: the same batch may fail again."""
        if (stall := self._stalls.get(partition)) is not None and stall.loaded_at is None:
            stall.loaded_at = self._clock()

    def processed(self) -> None:
        """A batch succeeded."""
        for subject, stall in list(self._stalls.items()):
            if stall.loaded_at is not None and self._clock() - stall.loaded_at >= _PROBATION:
                self.end(subject)

    def backoff(self, subject: Subject) -> float:
        """Seconds to wait before the next attempt."""
        stall = self._stalls.get(subject)
        if stall is None or not stall.has_failed:
            return 0.0
        return _BACKOFF if self._clock() - stall.since < STALLED_SECONDS else _STALLED_BACKOFF

    def failure(self) -> Failure | None:
        """The oldest stall, if it has lasted too long; a `telemetry.health.Check`."""
        oldest = min(self._stalls.copy().values(), key=lambda stall: stall.since, default=None)
        if oldest is None or (seconds := self._clock() - oldest.since) < STALLED_SECONDS:
            return None
        return Failure(f"{self._name}: {oldest.reason}", time.time() - seconds)
