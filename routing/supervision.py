"""Keeps one query running, and replaces it when it is outdated or has failed.

a real-time query's time is up         → the next generation takes over (generations.py)
many subscriptions have changed        → the same, early
a rollover fails                       → the running generation continues; retry later
new filter shapes, without rollovers   → restart
a target topic fails or returns (I11)  → roll over or restart with a new plan (planning.py)
a damaged or foreign checkpoint        → exit
a stall, or any other failure          → restart, a few times
"""

from __future__ import annotations

import contextlib
import gc
import logging
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from py4j.protocol import Py4JError, Py4JJavaError  # type: ignore[import-untyped]
from pyspark.errors import PySparkException
from pyspark.sql.streaming.query import StreamingQuery

from contracts.kafka_topics import KafkaTopics
from kafkaio import Kafka
from routing.access import check_router_access
from routing.checkpoints import damage_error, damaged_file
from routing.chronicle import FAILED, RUNNING, STOPPED, WAITING, Chronicle
from routing.errors import QueryError, RouterFailedError, RouteTableError
from routing.failures import Failure
from routing.generations import GenerationFolder
from routing.metrics import RouterMetrics
from routing.passage import Passage
from routing.planning import REFRESH_SECONDS, Planner, QueryPlan
from routing.routes.kafka import RouteLog

MAX_FAILURES = 5
"""Consecutive failures, with Kafka reachable, before the router exits."""
STEADY_SECONDS = 120.0
"""A query that ran this long resets the failure count."""
BACK_OFF_SECONDS = 1.0
"""The wait after the first failure; doubled for each further one."""
SECONDS_TO_PASS = 10.0
"""How long a generation may take to answer markers. If it is further behind, the rollover is postponed."""
RETRY_SECONDS = 10.0
"""The longest wait before a postponed or failed rollover is tried again."""
SHAPES_SECONDS = 5.0
"""How often a query without rollovers is checked for new shapes."""
REST_FACTOR = 5
"""After a rollover, an early one waits this many times its duration, so that subscription churn costs bounded CPU."""
WATCH_SECONDS = 0.5
"""How often the query is polled."""

_QUERY_ERRORS = (PySparkException, Py4JJavaError, RouteTableError, QueryError)
_log = logging.getLogger(__name__)


@dataclass
class Supervisor:
    """Runs queries, one after another, until it is stopped."""

    start: Callable[[QueryPlan], StreamingQuery]
    started: Callable[[], None]
    """Called once, when the first query runs."""
    kafka: Kafka
    topics: KafkaTopics
    snapshot_dir: Path
    checkpoint: str
    """The folder of all generations' checkpoints."""
    rollover_seconds: float | None = None
    """The lifetime of a generation; None if the query starts its own batches."""
    plan: QueryPlan = field(default_factory=QueryPlan)
    query: StreamingQuery | None = None
    """The query that runs `plan`. During a rollover both are the older generation's."""
    cold_starts: int = 0
    """Queries started while no other was routing."""
    stall: str | None = None
    """Set by the watchdog to the reason for a restart; cleared when the query has stopped."""
    metrics: RouterMetrics = field(default_factory=RouterMetrics)
    chronicle: Chronicle = field(default_factory=Chronicle)
    _stopping: threading.Event = field(default_factory=threading.Event)
    _announced: bool = False
    _failures: int = 0
    _stale_check_at: float = 0.0
    _known_topics: dict[str, float] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._folder = GenerationFolder(self.checkpoint)
        self._planner = Planner(self.kafka, self.topics, self.snapshot_dir, self._folder, self.metrics)

    def stop(self) -> None:
        """End the running query soon; may be called from a signal handler."""
        self._stopping.set()

    def run(self) -> None:
        """Run until `stop` is called or the query ends by itself.

        Raises:
            CheckpointError: The checkpoint is damaged, read-only, or does not match Kafka.
            KafkaAccessError: Kafka rejects the router.
            RouterFailedError: The query keeps failing.
        """
        try:
            self._run()
        except BaseException as error:
            self.chronicle.last_failure = str(error)
            self.chronicle.enter(FAILED)
            raise
        self.chronicle.enter(STOPPED)

    def _run(self) -> None:
        self._folder.put_in_charge(self._folder.current())  # fails early if the folder is unusable
        self._await_kafka()
        while not self._stopping.is_set():
            began_at = time.monotonic()
            try:
                if self._run_once():
                    return
            except _QUERY_ERRORS as error:
                if self._stopping.is_set():
                    return
                if time.monotonic() - began_at > STEADY_SECONDS:
                    self._failures = 0
                self._recover(Failure.of(error))

    def _run_once(self) -> bool:
        """Start a query and watch it and its successors; True if it has routed all that it was meant to."""
        self.cold_starts += 1
        try:
            self._adopt(self._planner.restart(self.plan))
            return self._watch()
        finally:
            query, self.query = self.query, None
            _stop(query)
            self.stall = None

    def _start(self, plan: QueryPlan) -> StreamingQuery:
        query = self.start(plan)
        self.chronicle.query_started()
        self.metrics.began(plan.generation.number)
        return query

    def _adopt(self, plan: QueryPlan) -> None:
        if plan.producer_id != self.plan.producer_id:
            self._known_topics.clear()
        self.plan = plan

    def _watch(self) -> bool:
        query = self.query = self._start(self.plan)
        interval = self.rollover_seconds or SHAPES_SECONDS
        due_at, retry_at = time.monotonic() + interval, 0.0
        while not query.awaitTermination(WATCH_SECONDS):  # type: ignore[arg-type]
            if self._stopping.is_set():
                return False
            if self.stall:
                raise QueryError(self.stall)
            if not self._announced and query.status["isTriggerActive"]:
                self._announced = True
                self.started()
            self.chronicle.enter(RUNNING)
            is_outdated = self._planner.is_outdated(self.plan)
            if time.monotonic() < (retry_at if is_outdated else due_at) and not self._is_table_stale():
                continue
            if self.rollover_seconds is None:
                progress = query.lastProgress
                self.chronicle.progressed(progress, self.topics.publishes)
                if is_outdated or (progress is not None and self._planner.has_new_shapes(self.plan)):
                    _log.info("Target topics or filter shapes have changed; restarting the query")
                    return False
            elif (successor := self._roll_over(query, is_outdated)) is not None:
                query = successor
                gc.collect()  # the JVM keeps the old route table as long as a Python cycle refers to it
            else:
                due_at = time.monotonic() + min(interval, RETRY_SECONDS)
                retry_at = due_at if is_outdated else 0.0
                continue
            due_at = time.monotonic() + interval
        return True

    def _is_table_stale(self) -> bool:
        if self.rollover_seconds is None or time.monotonic() < self._stale_check_at:
            return False
        self._stale_check_at = time.monotonic() + REFRESH_SECONDS
        return self._planner.is_table_stale()

    def _roll_over(self, query: StreamingQuery, is_urgent: bool) -> StreamingQuery | None:
        """Let the next generation take over; None if `query` has to continue."""
        began_at = time.monotonic()
        self.chronicle.rollover_began()
        successor = None
        try:
            proven = self._prove(query)
            if (proven is not None or is_urgent) and not self._is_interrupted(query):
                successor = self._hand_over(query, self._planner.succeed(self.plan, proven))
        except _QUERY_ERRORS as error:
            failure = Failure.of(error)
            _log.warning(
                "Rollover failed; generation %d continues: %s", self.plan.generation.number, failure.summary
            )
            self.chronicle.rollover_failed(failure.summary)
            self._planner.avoid(failure)
        seconds = time.monotonic() - began_at
        self._stale_check_at = time.monotonic() + (
            RETRY_SECONDS if successor is None else REST_FACTOR * seconds
        )
        self.metrics.rolled_over(None if successor is None else seconds)
        self.chronicle.rollover_ended(None if successor is None else self.plan.generation.offsets)
        return successor

    def _prove(self, query: StreamingQuery) -> dict[int, int] | None:
        if self._planner.targets.unavailable - self.plan.skipped:
            return None  # their markers would not be answered
        began_at = time.monotonic()
        with self._passage(self.plan, lambda: self._is_interrupted(query)) as passage:
            proven = passage.passed(self.plan.generation.number, SECONDS_TO_PASS)
        if proven is None:
            _log.info("Generation %d is behind, or there is no gateway", self.plan.generation.number)
        else:
            self.metrics.proved(time.monotonic() - began_at)
        return proven

    def _hand_over(self, query: StreamingQuery, plan: QueryPlan) -> StreamingQuery:
        """Run a successor beside `query` until it has caught up, then stop `query`."""
        successor = self._start(plan)
        try:
            with self._passage(
                plan, lambda: self._is_interrupted(query) or not successor.isActive
            ) as passage:
                while not passage.is_live(plan.generation.number, SECONDS_TO_PASS):
                    if successor.awaitTermination(WATCH_SECONDS):  # type: ignore[arg-type]
                        raise QueryError("the next generation ended before it had caught up")
                    if self._is_interrupted(query):
                        self.cold_starts += 1
                        break
                    if self._planner.is_outdated(plan):
                        raise QueryError(
                            "a target topic failed or returned before the next generation had caught up"
                        )
        except BaseException:
            _stop(successor)
            raise
        self._adopt(plan)
        self.query = successor
        _stop(query)
        self._folder.forget(plan.generation)
        return successor

    def _passage(self, plan: QueryPlan, cancelled: Callable[[], bool]) -> contextlib.closing[Passage]:
        return contextlib.closing(
            Passage(self.kafka, self.topics, cancelled, plan.skipped, self._known_topics)
        )

    def _is_interrupted(self, query: StreamingQuery) -> bool:
        return self._stopping.is_set() or self.stall is not None or not query.isActive

    def _recover(self, failure: Failure) -> None:
        """Prepare for a restart, or raise if none can help."""
        self.metrics.failures.inc()
        self.chronicle.query_ended(failure.summary)
        checkpoint = Path(self._folder.checkpoint(self.plan.generation))
        if file := failure.checkpoint_file(self.checkpoint) or damaged_file(checkpoint):
            raise damage_error(checkpoint, file, failure.summary)
        if self._planner.avoid(failure):
            return
        _log.error("The query failed: %s", failure.summary)
        self._await_kafka()
        self._failures += 1
        if self._failures > MAX_FAILURES:
            raise RouterFailedError(f"the query failed {self._failures} times in a row: {failure.summary}")
        self._stopping.wait(BACK_OFF_SECONDS * 2 ** (self._failures - 1))

    def _await_kafka(self) -> None:
        """Wait until every partition that the router reads has a leader."""
        while not self._stopping.is_set():
            try:
                for topic in (self.topics.subscriptions, self.topics.publishes):
                    RouteLog(self.kafka, topic).ends()
                return
            except RouteTableError as error:
                self.chronicle.enter(WAITING)
                _log.error("waiting for Kafka at %s: %s", self.kafka, error)
            if not self._stopping.wait(BACK_OFF_SECONDS):
                check_router_access(self.kafka, self.topics)


def _stop(query: StreamingQuery | None) -> None:
    if query is not None:
        with contextlib.suppress(Py4JError, ConnectionError):  # the JVM is gone, and the query with it
            query.stop()
