"""Keeps one query running, and replaces it when it is outdated or has failed.

an interval is over, nothing changed   → store the position
an interval is over, routes changed    → the next generation takes over (generations.py)
many subscriptions have changed        → the same, early
a rollover fails                       → the running generation continues; retry later, and at last restart
new filter shapes, without rollovers   → restart
the hooks file is edited               → restart (hooks_file.py)
a target topic fails or returns (I11)  → roll over or restart with a new plan (planning.py)
another router is active               → stand by (role.py)
a stop without a successor             → route the rest, and store the position
a damaged or foreign position          → exit
a stall, or any other failure          → restart, a few times
"""

import contextlib
import gc
import logging
import math
import shutil
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from py4j.protocol import Py4JError, Py4JJavaError  # type: ignore[import-untyped]
from pyspark.errors import PySparkException
from pyspark.sql.streaming.query import StreamingQuery

from routing.access import check_router_access
from routing.errors import HooksError, QueryError, RouterFailedError
from routing.failures import Failure
from routing.report_log import ReportLog
from routing.supervision.announcer import Announcer
from routing.supervision.election import Election
from routing.supervision.hooks_file import HooksFile
from routing.supervision.metrics import RouterMetrics
from routing.supervision.overlap import Overlap, PreparedQuery
from routing.supervision.planning import REFRESH_SECONDS, Planner, QueryPlan
from routing.supervision.role import WARM_UP_SECONDS, RouterRole
from routing.supervision.router_stats import RUNNING, STOPPED, WAITING, RouterStats
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sharing import sharing_in
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import Backoff, round_trip
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.drain_barrier import DrainBarrier
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.shared_clients import shared_clients
from sluicemq.kafka_io.topics import TopicRejectedError
from sluicemq.routes.errors import RouteTableError
from sluicemq.telemetry.jvm_signals import JVM_ERRORS
from sluicemq.telemetry.spark_job import JVM_GONE

MAX_FAILURES = 5
"""Consecutive failures, with Kafka reachable, before the router exits."""
STEADY_SECONDS = 120.0
"""A query that ran this long resets the failure count."""
BACK_OFF_SECONDS = 1.0
"""The longest wait after the first failure; doubled for each further one."""
SECONDS_TO_PASS = 10.0
"""How long a generation may take to answer markers. If it is further behind, the next attempt waits longer."""
OVERDUE_SECONDS = 300.0
"""If rollovers fail for this long, the query is restarted: two route tables may not fit into memory."""
RETRY_SECONDS = 10.0
"""The longest wait before a postponed or failed rollover is tried again."""
SHAPES_SECONDS = 5.0
"""How often a query without rollovers is checked for new shapes."""
REST_FACTOR = 5
"""After a rollover, the router rests this many times its duration, so that subscription churn costs little CPU."""
PROOF_RECORDS, PROOF_SECONDS, PROOF_REST_FACTOR = 2_000, 5.0, 20
"""With a standby, the position is also proven between rollovers, to shorten its replay. That writes to every target, so
it waits for this many new records, this long, and this many times the duration of the last proof."""
WATCH_SECONDS = 0.5
"""How often the query is polled."""

_QUERY_ERRORS = (PySparkException, Py4JJavaError, RouteTableError, QueryError, HooksError)
_log = logging.getLogger(__name__)


@dataclass
class Supervisor:
    """Runs queries, one after another, until it is stopped."""

    prepare: Callable[[QueryPlan], PreparedQuery]
    started: Callable[[], None]
    """Called once, when the router is active or a warm standby."""
    kafka: Kafka
    topics: KafkaTopics
    snapshot_dir: Path
    rollover_seconds: float | None = None
    """How often the position is stored and a changed table is loaded; None if the query starts its own batches."""
    scratch: Path = field(default_factory=lambda: Path(tempfile.gettempdir()))
    election: Election = field(default_factory=lambda: Election(is_contested=False))
    heartbeats: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext
    """Runs the election."""
    role_changed: Callable[[bool], None] = lambda _is_active: None
    keep_warm: Callable[[QueryPlan], None] = lambda _plan: None
    """Called now and then on a standby, to prepare what a query with this plan would need."""
    hooks: HooksFile | None = None
    """The file that `prepare` takes its hooks from."""
    drop_log: ReportLog | None = None
    """Where the queries of `prepare` report their drops."""
    check_version: Callable[[], SettingsLog | None] = lambda: None
    """As `sluicemq.kafka_io.version_check.check_version`. It is called once Kafka answers, before the first query."""
    plan: QueryPlan = field(default_factory=QueryPlan)
    query: StreamingQuery | None = None
    """The query that runs `plan`. During a rollover both are the older generation's."""
    cold_starts: int = 0
    """Queries started while no other was routing."""
    stall: str | None = None
    """Set by the watchdog to the reason for a restart; cleared when the query has stopped."""
    stats: RouterStats = field(default_factory=RouterStats)
    check_spark: Callable[[], str | None] = lambda: None
    """As `Requirements.check`."""
    _announced: bool = False
    _failures: int = 0
    _stale_check_at: float = 0.0
    _rested_at: float = 0.0
    _proof_at: float = 0.0

    def __post_init__(self) -> None:
        self.metrics = RouterMetrics(self.stats)
        self.role = RouterRole(self.election, self.stats, self._announce)
        self._stopping = self.role.stopping
        self._back_off = Backoff(BACK_OFF_SECONDS, BACK_OFF_SECONDS * 2**MAX_FAILURES)
        self._drain_barrier = DrainBarrier(self.kafka, self.topics, self._stopping.is_set)
        self._announcer = Announcer(self.kafka, self.topics, self.hooks)
        self._planner = Planner(
            self.kafka,
            self.topics,
            self.snapshot_dir,
            self.scratch,
            self.metrics,
            lambda: not self.election.is_lost,
            has_fixed_tables=self.rollover_seconds is not None,
        )

    @property
    def report_error(self) -> str | None:
        """Why the latest query cannot report its drops or the failures of its hooks."""
        logs = self.drop_log, self.hooks.failures.reports if self.hooks and self.hooks.failures else None
        return next((log.error for log in logs if log and log.error), None)

    def stop(self) -> None:
        """End soon, after a standby has taken over if there is one; may be called from a signal handler."""
        self.role.leave()

    def run(self) -> None:
        """Run until `stop` is called or the query ends by itself.

        Raises:
            CheckpointError: The position is damaged or does not match Kafka.
            KafkaAccessError: Kafka rejects the router.
            OtherVersionError: The cluster has another version.
            PartitionsChangedError: `tbmq.msg.all` has grown.
            RouterFailedError: The query keeps failing, or Spark cannot run it.
        """
        try:
            self._await_kafka()
            self.stats.slot_shortage = self.check_spark()
            with self.heartbeats(), contextlib.closing(self._drain_barrier):
                self._run()
        except BaseException as error:
            self.stats.process_failed(JVM_GONE if isinstance(error, JVM_ERRORS) else str(error))
            raise
        self.stats.enter(STOPPED)

    def _run(self) -> None:
        while not self._stopping.is_set():
            if self.role.is_superseded:
                self.plan = QueryPlan(generation=self.plan.generation)  # the rest will be stale
                gc.collect()  # releases the route table
                self._announcer.forget()
                self._drain_barrier.close()
                self.role.stand_by(self._keep_warm, self.hooks.follow if self.hooks else lambda: None)
                if self.election.is_disturbed:
                    shared_clients(self.kafka).reconnect()
                continue
            began_at = time.monotonic()
            try:
                if self._run_once():
                    return
            except _QUERY_ERRORS as error:
                if self._stopping.is_set():
                    return
                if time.monotonic() - began_at > STEADY_SECONDS:
                    self._failures = 0
                    self._back_off.reset()
                self._recover(Failure.of(error))

    def _run_once(self) -> bool:
        """Start a query and watch it and its successors; True if it has routed all that it was meant to."""
        self.cold_starts += 1
        try:
            self._adopt(self._planner.restart(self.plan))
            if is_done := self._watch():
                self._planner.save(self.plan)
            return is_done
        finally:
            self.election.is_caught_up = False
            query = self.query
            self.query = None
            with contextlib.suppress(RouteTableError):
                self._planner.save(self.plan)
            _discard(query, self.plan)
            self.stall = None

    def _announce(self, is_active: bool) -> None:
        self._announce_start()
        self.role_changed(is_active)

    def _announce_start(self) -> None:
        if not self._announced:
            self._announced = True
            self.started()

    def _keep_warm(self) -> None:
        try:
            self.stats.slot_shortage = self.check_spark()
            survey = self._planner.survey()
            if self.election.hears_active_router:  # otherwise a takeover has begun, and needs the task slots
                self.keep_warm(QueryPlan(survey.shapes, survey=survey) if survey else QueryPlan())
        except _QUERY_ERRORS as error:
            _log.warning("The standby cannot refresh its route table: %s", Failure.of(error).summary)

    def _start(self, prepared: PreparedQuery, plan: QueryPlan) -> StreamingQuery:
        query = prepared.start()
        self.stats.query_started()
        self.metrics.began(plan.generation.number)
        return query

    def _adopt(self, plan: QueryPlan) -> None:
        if plan.producer_id != self.plan.producer_id:
            self._drain_barrier.known_until.clear()
        self.plan = plan

    def _watch(self) -> bool:
        prepared = self.prepare(self.plan)
        if not self.election.is_lost:
            self._announce_transformations()
        query = self.query = self._start(prepared, self.plan)
        interval = self.rollover_seconds or SHAPES_SECONDS
        due_at = time.monotonic() + interval
        retry_at = 0.0
        postponed_since = math.inf
        while not query.awaitTermination(WATCH_SECONDS):  # type: ignore[arg-type]
            if self.role.is_over:
                self._save_last_position(query)
                return False
            if self.stall:
                raise QueryError(self.stall)
            self.stats.slot_shortage = self.check_spark()
            self._follow_role(query)
            if not self.election.is_won or self._stopping.is_set():
                continue
            self.stats.enter(RUNNING)
            self._announce_transformations()
            if self.hooks and self.hooks.poll():
                self._planner.save(self.plan, self._prove(query))  # shortens the replay
                return False
            self._save_progress(query)
            is_outdated = self._planner.is_outdated(self.plan)
            if time.monotonic() < (retry_at if is_outdated else due_at) and not self._is_table_stale():
                continue
            overdue = max(0.0, time.monotonic() - postponed_since)
            if self.rollover_seconds is None:
                if self._needs_restart(query, is_outdated):
                    return False
            elif (running := self._refresh(query, is_outdated, overdue)) is not None:
                postponed_since = math.inf
                if running is not query:
                    query = running
                    gc.collect()  # the JVM keeps the old route table as long as a Python cycle refers to it
            elif overdue > OVERDUE_SECONDS and self.stats.failed_rollovers:
                _log.error("Rollovers have failed for %.0f s; restarting the query instead", overdue)
                self.stats.failed_rollovers = 0
                return False
            else:
                postponed_since = min(postponed_since, time.monotonic())
                due_at = time.monotonic() + min(interval, RETRY_SECONDS)
                retry_at = due_at if is_outdated else 0.0
                continue
            due_at = time.monotonic() + interval
        return True

    def _announce_transformations(self) -> None:
        if self.hooks is not None or self.plan.has_hooked_topic:
            self._announcer.announce()

    def _save_last_position(self, query: StreamingQuery) -> None:
        """Without a successor, route what Kafka has by now. After a long stop, the rest would count as deleted."""
        election = self.election
        stops_as_active = self._stopping.is_set() and election.is_contested and election.is_won
        # Markers do not cover the other topics that hooks may write to.
        may_write_elsewhere = self.hooks is not None and self.rollover_seconds is None
        if not stops_as_active or may_write_elsewhere:
            return
        deadline = time.monotonic() + SECONDS_TO_PASS
        barrier = self._barrier(self.plan, lambda: time.monotonic() > deadline or not query.isActive)
        if proven := barrier.passed(self.plan.generation.number, SECONDS_TO_PASS):
            self._planner.save(self.plan, barrier.past_markers(proven))

    def _needs_restart(self, query: StreamingQuery, is_outdated: bool) -> bool:
        """Check a query that starts its own batches, and so reloads its table by itself."""
        progress = query.lastProgress
        self.stats.progressed(progress, self.topics.publishes)
        if is_outdated or (progress is not None and self._planner.has_uncovered_routes(self.plan)):
            _log.info("Target topics or filter shapes have changed; restarting the query")
            return True
        return False

    def _refresh(self, query: StreamingQuery, is_urgent: bool, overdue: float) -> StreamingQuery | None:
        """Roll over if that changes anything, else store the position. Returns the running query; None to retry."""
        seconds = SECONDS_TO_PASS if is_urgent else SECONDS_TO_PASS + overdue
        may_differ = self.report_error or (self.hooks and self.hooks.needs_reloads)
        if is_urgent or may_differ or not self._planner.is_current(self.plan):
            return self._roll_over(query, is_urgent, seconds)
        if (proven := self._prove(query, seconds)) is None:
            return None
        self._drain_barrier.close()
        self.stats.routed = proven
        with contextlib.suppress(RouteTableError):  # the stored position stays valid
            self._planner.save(self.plan, proven)
        return query

    def _follow_role(self, query: StreamingQuery) -> None:
        election = self.election
        self.role.follow()
        if not election.is_caught_up and query.status["isTriggerActive"]:
            if election.is_won:
                self.stats.enter(RUNNING)
                self._announce_start()
            if election.is_lost:
                self._warm_up(query)
            elif election.is_contested:
                barrier = self._barrier(self.plan, lambda: self._is_interrupted(query))
                election.is_caught_up = barrier.is_live(self.plan.generation.number, SECONDS_TO_PASS)
                if election.is_caught_up:
                    barrier.close()
            else:
                election.is_caught_up = True  # no other router waits for the evidence
        self.role.follow()

    def _warm_up(self, query: StreamingQuery) -> None:
        """Wait for one answer, however late. A query that is short of CPU may never answer a new marker in time."""
        barrier = self._barrier(self.plan, lambda: self._is_interrupted(query) or not self.election.is_lost)
        if barrier.is_live(self.plan.generation.number, WARM_UP_SECONDS):
            self.role.warmed_up()

    def _save_progress(self, query: StreamingQuery) -> None:
        began_at = time.monotonic()
        proven = None
        is_useful = self.election.has_successor and self.election.is_caught_up
        with contextlib.suppress(RouteTableError):  # the stored position stays valid
            if self.rollover_seconds and is_useful and began_at >= self._proof_at:
                if self._is_worth_a_proof(self.plan):
                    proven = self._prove(query)
                if proven:
                    self._drain_barrier.close()
                rest = PROOF_REST_FACTOR * (time.monotonic() - began_at) if proven else 0.0
                self._proof_at = time.monotonic() + max(PROOF_SECONDS, min(rest, self.rollover_seconds))
            self._planner.save(self.plan, proven)

    def _is_worth_a_proof(self, plan: QueryPlan) -> bool:
        """Markers do not count, or with many edges each proof would call for the next."""
        return self._planner.unsaved_records(plan) - self._drain_barrier.later_markers >= PROOF_RECORDS

    def _is_table_stale(self) -> bool:
        if self.rollover_seconds is None or time.monotonic() < self._stale_check_at:
            return False
        self._stale_check_at = time.monotonic() + REFRESH_SECONDS
        return self._planner.is_table_stale(is_resting=time.monotonic() < self._rested_at)

    def _roll_over(
        self, query: StreamingQuery, is_urgent: bool, seconds_to_pass: float
    ) -> StreamingQuery | None:
        """Let the next generation take over; None if `query` has to continue."""
        began_at = time.monotonic()
        self.stats.rollover_began()
        successor = None
        try:
            proven = self._prove(query, seconds_to_pass)
            if (proven is not None or is_urgent) and not self._is_interrupted(query):
                successor = self._hand_over(query, self._planner.succeed(self.plan, proven), is_urgent)
        except _QUERY_ERRORS as error:
            failure = Failure.of(error)
            _log.warning(
                "Rollover failed; generation %d continues: %s", self.plan.generation.number, failure.summary
            )
            self.stats.rollover_failed(failure.summary)
            self.stats.is_out_of_memory |= failure.is_out_of_memory
            self._planner.avoid(failure)
        seconds = time.monotonic() - began_at
        self._stale_check_at = time.monotonic() + (RETRY_SECONDS if successor is None else 0.0)
        self._rested_at = time.monotonic() + REST_FACTOR * seconds
        self.metrics.rolled_over(None if successor is None else seconds)
        self.stats.rollover_ended(None if successor is None else self.plan.generation.offsets)
        return successor

    def _prove(self, query: StreamingQuery, seconds: float = SECONDS_TO_PASS) -> dict[int, int] | None:
        if self._planner.targets.unavailable - self.plan.skipped:
            return None  # their markers would not be answered
        began_at = time.monotonic()

        def is_cancelled() -> bool:
            is_long = seconds > SECONDS_TO_PASS and time.monotonic() - began_at > SECONDS_TO_PASS
            return self._is_interrupted(query) or (is_long and self._has_urgent_work())

        proven = self._barrier(self.plan, is_cancelled).passed(self.plan.generation.number, seconds)
        if proven is None:
            _log.info("Generation %d is behind, or there is no gateway", self.plan.generation.number)
        else:
            self.metrics.proved(time.monotonic() - began_at)
        return proven

    def _has_urgent_work(self) -> bool:
        return self._planner.is_outdated(self.plan) or bool(self.hooks and self.hooks.poll())

    def _hand_over(self, query: StreamingQuery, plan: QueryPlan, is_urgent: bool) -> StreamingQuery:
        """Run a successor beside `query`, then stop `query`."""
        prepared = self.prepare(plan)
        previous = self.plan

        def skip_routed() -> None:
            if prepared.skip_to is None:
                return
            with contextlib.suppress(RouteTableError):  # the successor then routes more
                if self._is_worth_a_proof(plan) and (proven := self._prove(query)):
                    prepared.skip_to(proven)

        successor = self._start(prepared, plan)
        overlap = Overlap(
            successor,
            plan.generation.number,
            self._barrier(plan, lambda: False),
            is_interrupted=lambda: self._is_interrupted(query),
            is_outdated=lambda: self._planner.is_outdated(plan),
            skip_routed=skip_routed,
            must_catch_up=is_urgent or plan.skipped != previous.skipped or bool(plan.generation.resumed),
        )
        try:
            if not overlap.wait():
                self.cold_starts += 1
        except BaseException:
            _discard(successor, plan)
            raise
        self._adopt(plan)
        self.query = successor
        _discard(query, previous)
        self._drain_barrier.close()
        return successor

    def _barrier(self, plan: QueryPlan, cancelled: Callable[[], bool]) -> DrainBarrier:
        has_hooks = self.hooks is not None or plan.has_hooked_topic
        self._drain_barrier.skipped = plan.skipped if has_hooks else plan.skipped | {self.topics.hooked}
        self._drain_barrier.cancelled = cancelled
        return self._drain_barrier

    def _is_interrupted(self, query: StreamingQuery) -> bool:
        return self.role.is_over or self.stall is not None or not query.isActive

    def _recover(self, failure: Failure) -> None:
        """Prepare for a restart, or raise if none can help."""
        if failure.is_fenced:
            _log.info("Generation %d has ended: %s", self.plan.generation.number, failure.summary)
            self.role.warmed_up()  # only a running task meets a fence
            return
        self.metrics.failures.inc()
        self.stats.query_ended(failure.summary)
        self.stats.is_out_of_memory |= failure.is_out_of_memory
        if self._planner.avoid(failure):
            return
        _log.error("The query failed: %s", failure.summary)
        self._await_kafka()
        self._failures += 1
        if self._failures > MAX_FAILURES:
            raise RouterFailedError(f"the query failed {self._failures} times in a row: {failure.summary}")
        self.election.is_failing = True  # a standby may do better
        self._stopping.wait(self._back_off.pause())
        self.election.is_failing = False

    def _await_kafka(self) -> None:
        """Wait until every partition that the router reads has a leader."""
        back_off = Backoff(BACK_OFF_SECONDS, 2 * BACK_OFF_SECONDS)
        check_at = 0.0
        while not self._stopping.is_set():
            try:
                self._planner.prepare()
                if not self._announced and (recorded := self.check_version()):
                    self._planner.sharing = sharing_in(recorded.settings)
                self._announcer.prepare()
                return
            except TopicRejectedError:
                raise
            except (RouteTableError, KafkaNotReadyError) as error:
                self.stats.enter(WAITING)
                _log.error("waiting for Kafka at %s: %s", self.kafka, error)
            if not self._stopping.wait(back_off.pause()) and time.monotonic() >= check_at:
                check_at = time.monotonic() + round_trip(self.kafka).patience()  # each check connects anew
                check_router_access(self.kafka, self.topics)


def _discard(query: StreamingQuery | None, plan: QueryPlan) -> None:
    if query is not None:
        with contextlib.suppress(Py4JError, ConnectionError):  # the JVM is gone, and the query with it
            query.stop()
    if plan.checkpoint:
        shutil.rmtree(plan.checkpoint, ignore_errors=True)
