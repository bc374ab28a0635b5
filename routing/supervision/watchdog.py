"""Detects a hung router, restarts its query, and ends the process if that does not help (I16).

It observes Kafka only and never calls the JVM, which may be what hangs. The router is *stalled* when Kafka accepts
markers, they are not answered, no downlink grows, and it writes to no queue. A router with a backlog or a large fan-out
does not answer either, but it keeps writing. Nor does one behind an open transaction, which no restart would end.
"""

import contextlib
import logging
import threading
import time
from collections.abc import Callable, Iterator

from routing.supervision.queue_watch import QueueWatch
from routing.supervision.router_stats import STANDBY, WAITING
from routing.supervision.supervisor import Supervisor
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.drain_barrier import DrainBarrier
from sluicemq.telemetry.health import Failure

INTERVAL_SECONDS = 5.0
SECONDS_TO_ROUTE = 4.0
"""A marker normally takes milliseconds. This limit and the next ones grow with Kafka's round trip (I17)."""
STALL_SECONDS = 60.0
"""Far longer than a leader election or a garbage collection."""
START_SECONDS = 600.0
"""The limit for a query that has not answered yet: it may wait for executors, and `spark.sql.broadcastTimeout` gives
it this long to load the table."""
STOP_SECONDS = 30.0
"""How long a stalled query may take to stop."""
STUCK_SHARE = 1 / 6
"""After this share of the limit for a stall, a standby is asked to take over. Unlike a restart, that is harmless."""
HUNG_CHECKS = 18
"""Consecutive checks that may find the JVM unresponsive while another router answers the markers: about 90 s."""
_RELOAD_ROUND_TRIPS = 40
"""Nothing is routed while Spark starts a batch: it connects, queries offsets and reads the table."""

_log = logging.getLogger(__name__)


class Watchdog:
    """Sends a marker through every source partition at intervals."""

    def __init__(
        self,
        supervisor: Supervisor,
        abort: Callable[[str], None],
        clock: Callable[[], float] = time.monotonic,
        awaits_jvm: Callable[[], bool] = lambda: False,
        is_held_back: Callable[[], bool] = lambda: False,
    ) -> None:
        """Watch a supervisor; `abort` gets a reason and must end the process without the main thread's help."""
        self._supervisor = supervisor
        self._abort = abort
        self._clock = clock
        self._awaits_jvm = awaits_jvm
        self._is_held_back = is_held_back
        self._hung_checks = 0
        self._reachable_at = clock()
        self._stopping = threading.Event()
        self._barrier = DrainBarrier(supervisor.kafka, supervisor.topics, self._stopping.is_set)
        self._queues = QueueWatch(supervisor.kafka, supervisor.topics, self._stopping.is_set)
        self._round_trip = round_trip(supervisor.kafka)
        self._output: int | None = None
        self._quiet_since = clock()
        self._cold_starts = supervisor.cold_starts
        self._starting_since: float | None = clock()
        self._stall_seconds = START_SECONDS
        self.routing: Failure | None = Failure("no message has been routed yet", time.time())
        """Why the last marker did not come through."""
        self.stalled: Failure | None = None
        """Set from a stall until the router writes again."""
        self.has_started = False
        """Whether a marker has ever come through, or the router has become a standby."""

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Watch in a thread for the length of the block."""
        thread = threading.Thread(target=self._run, name="watchdog", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._stopping.set()
            thread.join()

    def check(self) -> None:
        """Send one round of markers, and act on the result."""
        supervisor = self._supervisor
        if supervisor.stats.state == STANDBY:
            self.has_started = True
            self._clear_failures()
        # A stopping router must write no marker after the position that it stores last.
        elif not (supervisor.role.stopping.is_set() and supervisor.role.is_over):
            self._check_routing()
        if self.routing is None or self._output is not None:
            self._reachable_at = self._clock()
        # Without a known output size, Kafka is unavailable, perhaps to this router alone.
        quiet = self._clock() - (self._reachable_at if self._output is None else self._quiet_since)
        supervisor.election.is_stuck = self.stalled is not None or quiet >= self._limit(
            STUCK_SHARE * self._stall_seconds
        )

        lingers = supervisor.role.is_superseded and supervisor.stats.state not in (STANDBY, WAITING)
        is_hung = self.routing is None and (lingers or self._awaits_jvm())
        self._hung_checks = self._hung_checks + 1 if is_hung else 0
        if self._hung_checks >= HUNG_CHECKS:
            self._abort("Spark does not respond. Check the driver's memory, executors and task slots.")

    def _check_routing(self) -> None:
        plan = self._supervisor.plan
        if self._cold_starts != self._supervisor.cold_starts:
            self._cold_starts = self._supervisor.cold_starts
            self._starting_since = self._clock()
            self._stall_seconds = START_SECONDS
        self._barrier.skipped = plan.skipped
        try:
            if not self._barrier.has_node():
                self._clear_failures()  # there is nobody to route to
                return
            began_at = self._clock()
            if self._barrier.probe(SECONDS_TO_ROUTE):
                self._answered()
                return
            waited = self._clock() - began_at
            is_queueing = self._queues.has_new_records(plan.skipped)
            output = self._barrier.output_size(plan.generation.resumed)
        except KafkaException as error:
            self._fail(f"Kafka is unavailable: {error.args[0].str()}")
            self._output = None
            self.stalled = None  # a restart would not help
            return
        self._fail(f"a message has not come through the router within {waited:.0f} s")
        awaits_kafka = self._supervisor.stats.state == WAITING or self._is_held_back()
        if is_queueing or output != self._output or awaits_kafka:
            self._output = output
            self._quiet_since = self._clock()
            self.stalled = None
        else:
            self._escalate(self._clock() - self._quiet_since)

    def _limit(self, seconds: float) -> float:
        return self._round_trip.limit(seconds, _RELOAD_ROUND_TRIPS)

    def _run(self) -> None:
        try:
            while not self._stopping.wait(1.0 if self.routing else INTERVAL_SECONDS):
                self.check()
            self._barrier.close()
        except Exception as error:  # its last result must not pass for health
            _log.exception("The watchdog failed")
            self._abort(f"its watchdog failed: {error!r}")

    def _answered(self) -> None:
        self._supervisor.stats.history.passed()
        self.has_started = True
        self._clear_failures()
        if self._starting_since is not None:
            # A new batch reloads the table, which can take as long as the start did.
            self._stall_seconds = min(
                START_SECONDS, max(STALL_SECONDS, 2 * (self._clock() - self._starting_since))
            )
            self._starting_since = None

    def _clear_failures(self) -> None:
        self.routing = None
        self.stalled = None
        self._output = None

    def _fail(self, reason: str) -> None:
        self.routing = Failure(reason, self.routing.since if self.routing else time.time())

    def _escalate(self, quiet: float) -> None:
        if self.stalled is None:
            if quiet >= self._limit(self._stall_seconds):
                reason = f"nothing was routed for {quiet:.0f} s although Kafka is available"
                _log.error("The router is stalled: %s; restarting the query", reason)
                self.stalled = Failure(reason, time.time() - quiet)
                self._supervisor.stall = reason
                self._quiet_since = self._clock()
        elif self._supervisor.stall is not None and quiet >= self._limit(STOP_SECONDS):
            self._abort(f"{self.stalled.reason}, and the query does not stop. Check the driver's memory.")
        elif quiet >= self._limit(START_SECONDS):
            self._abort(f"{self.stalled.reason}, and a restart did not help. Check executors and task slots.")
