"""Tracks a sink's progress and logs a periodic summary."""

import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from sinks.outcomes import Counters
from sluicemq.kafka_io.failure_history import FailureHistory
from sluicemq.telemetry.drop_ranking import DropRanking
from sluicemq.telemetry.health import Failure

LOG_INTERVAL_SECONDS = 10.0
"""Minimum interval between summaries; an idle sink logs none."""

_log = logging.getLogger(__name__)


@dataclass
class Progress:
    """Batch counters, both cumulative and since the last summary."""

    clock: Callable[[], float] = time.monotonic
    total: Counters = field(default_factory=Counters)
    """Since the start."""
    deleted_unread: int = 0
    """Offsets that Kafka's retention deleted before they were stored, since the start."""
    batches: int = 0
    """Batches since the last summary."""
    failure: Failure | None = None
    """Why the sink is not writing. Only a complete batch clears it; a restarted query proves nothing."""
    writing_since: float | None = None
    """When Python workers began their current attempt at a batch, by `clock`."""
    history: FailureHistory = field(default_factory=FailureHistory)
    starts: dict[int, int] = field(default_factory=dict)
    """Where the latest query began, in the partitions that had records to store."""
    ranking: DropRanking = field(default_factory=DropRanking)
    """Whose messages are in `dropped`."""
    _logged_batches: int = 0
    _fresh: Counters = field(default_factory=Counters)
    _logged_at: float | None = None

    def add(self, counters: Counters) -> None:
        """Add the counters of one partition of a batch."""
        self.total.add(counters)
        self._fresh.add(counters)

    def complete_batch(self) -> None:
        """Record that a whole batch is stored."""
        self.failure = None
        self.history.passed()

    def fail(self, reason: str) -> None:
        """Record a failure; consecutive ones keep the time of the first."""
        earlier = self.failure
        self.failure = Failure(reason, earlier.since if earlier else time.time())

    @property
    def dropped(self) -> dict[str, int]:
        """The messages that it has dropped or missed, by reason, since the start."""
        total = self.total
        return {
            "queue_limit": total.dropped,
            "session_ended": total.discarded,
            "ttl": total.past_ttl,
            "message_expiry": total.expired,
            "retention": self.deleted_unread,
        }

    @property
    def all_batches(self) -> int:
        """Batches since the start."""
        return self._logged_batches + self.batches

    def log_summary(self, now: bool = False) -> None:
        """Log a summary if one is due and any batch has run; `now` ignores the interval."""
        fresh = self._fresh
        at = self.clock()
        if self._logged_at is None:
            self._logged_at = at
        if not self.batches or (not now and at - self._logged_at < LOG_INTERVAL_SECONDS):
            return
        _log.info(
            "%d batches in %.0f s: %d records, %d messages of which %d stored; %d deleted, %d dropped by the limit;"
            " %d duplicates, %d malformed; %d store operations",
            self.batches,
            at - self._logged_at,
            fresh.records,
            fresh.messages,
            fresh.stored,
            fresh.deleted,
            fresh.dropped,
            fresh.repeats,
            fresh.unreadable,
            fresh.operations,
        )
        self._logged_batches += self.batches
        self.batches = 0
        self._fresh = Counters()
        self._logged_at = at
