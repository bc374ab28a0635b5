"""Whether this router should run a query now.

warming up ─► standby ◄─► active ─► handing over
     └──────────────────────▲

Every router starts a real generation at once. A lone one therefore waits for no election, and a second one has compiled
its code and loaded the table before it becomes the standby.
"""

import logging
import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from routing.supervision.election import Election
from routing.supervision.router_stats import STANDBY, RouterStats

WARM_UP_SECONDS = 120.0
"""A first query that has not answered by then only duplicates the active router's work on a backlog."""
HAND_OVER_SECONDS = 60.0
"""How long a stopping router waits for its successor."""
KEEP_WARM_SECONDS = 40.0
"""Spark ends the Python workers that read a large table when they have been idle for a minute."""
KEEP_WARM_SHARE = 0.01
"""With a large table, the standby refreshes it for at most this share of the time."""
_POLL_SECONDS = 0.05

_log = logging.getLogger(__name__)


@dataclass
class RouterRole:
    """Applies the election's result in the supervisor's thread."""

    election: Election
    stats: RouterStats
    announce: Callable[[bool], None]
    """Called with True when the router is active and has caught up, and with False when it stands by."""
    stopping: threading.Event = field(default_factory=threading.Event)
    _warm_at: float = math.inf
    """When the warm-up ends; 0 once a query has routed."""
    _leave_at: float = math.inf
    _announced: bool | None = None

    @property
    def is_superseded(self) -> bool:
        """Whether another router is active, and this one has finished warming up."""
        return self.election.hears_active_router and time.monotonic() >= self._warm_at

    @property
    def is_over(self) -> bool:
        """Whether the running query should stop."""
        if not self.stopping.is_set():
            return self.is_superseded
        return not (
            self.election.is_won and self.election.has_successor and time.monotonic() < self._leave_at
        )

    def leave(self) -> None:
        """Ask a standby to take over, and then end. Safe in a signal handler."""
        self._leave_at = min(self._leave_at, time.monotonic() + HAND_OVER_SECONDS)
        self.election.is_leaving = True
        self.stopping.set()

    def warmed_up(self) -> None:
        """A query has loaded the table and run its tasks, so another would compile nothing new."""
        self._warm_at = 0.0

    def follow(self) -> None:
        """Report the role; to be called regularly while a query runs."""
        election = self.election
        self._warm_at = min(
            self._warm_at, 0.0 if election.is_caught_up else time.monotonic() + WARM_UP_SECONDS
        )
        if not election.is_won:
            return
        if not self.stats.is_active:
            self.stats.activated(took_over=election.has_met_peer)
        if election.is_caught_up:
            self._announce(True)

    def stand_by(self, keep_warm: Callable[[], None], poll: Callable[[], None] = lambda: None) -> None:
        """Wait until this router is needed or stopped. `poll` is called many times a second."""
        if self._warm_at:  # no query has routed, so it is unknown whether Spark can run a task
            keep_warm()
        _log.info("Another router is active; standing by")
        self.stats.enter(STANDBY)
        self._announce(False)
        is_done = threading.Event()
        # In a thread of its own, because a refresh that waits for a lost broker must not delay the takeover.
        refresher = threading.Thread(target=_repeat, args=[keep_warm, is_done], name="keep-warm", daemon=True)
        refresher.start()
        try:
            while self.election.hears_active_router and not self.stopping.wait(_POLL_SECONDS):
                poll()
        finally:
            is_done.set()
        if self.stopping.is_set():
            refresher.join()
            return
        if self.election.is_lost:
            _log.warning("The active router has been silent since Kafka stalled; routing in its place")
        else:
            _log.warning("The active router is unresponsive or has asked for a successor; taking over")
        self.follow()

    def _announce(self, is_active: bool) -> None:
        if is_active != self._announced:
            self._announced = is_active
            self.announce(is_active)


def _repeat(keep_warm: Callable[[], None], is_done: threading.Event) -> None:
    took = 0.0
    while not is_done.wait(max(KEEP_WARM_SECONDS, took / KEEP_WARM_SHARE) - took):
        began_at = time.monotonic()
        keep_warm()
        took = time.monotonic() - began_at
