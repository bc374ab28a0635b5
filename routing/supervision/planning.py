"""Decides where the next query starts and which target topics it skips, and stores the position."""

import contextlib
import logging
import secrets
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from routing.errors import CheckpointError
from routing.failures import Failure
from routing.records import BLOCK_SECONDS, block_seconds
from routing.supervision.checkpoints import committed_offsets
from routing.supervision.generations import FIRST, Generation, Position, SourceOffsets
from routing.supervision.metrics import RouterMetrics
from routing.supervision.router_log import RouterLog
from routing.supervision.survey import Survey, survey_table
from routing.supervision.target_watch import TargetWatch
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sharing import Sharing
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.topics import Shape
from sluicemq.kafka_config.errors import PartitionsChangedError
from sluicemq.kafka_io import Kafka
from sluicemq.routes.errors import LogTruncatedError, RouteTableError
from sluicemq.routes.kafka import RouteLog

REFRESH_SECONDS = 2.0
"""How often the target topics are checked while a query runs."""
_MANY_TOPICS = 2_000  # a check lists all topics, so a larger cluster is checked less often
STALE_RECORDS = 10_000
"""New subscription records that justify a new table early, because every coordinator keeps their routes until then."""
BACKLOG_RECORDS = 1_000_000
"""A query that starts further behind needs a while to reach the markers at the log's end."""
REMOVED_MS = 7 * 86_400_000
"""How long messages in `tbmq.msg.all` can have in-band routes to a removed target: its default retention."""
LONGEST_BLOCK_SECONDS = 600.0
"""A producer's wait for room in its buffer doubles up to this, or a long fan-out on a slow Kafka would never end."""
SMALL_TABLE_ROUTES = 50_000
"""The driver reads a table up to this size itself, which spares eight Python processes and their start. A larger one
would slow down Spark's planner, and stay in the heap a second time."""

_log = logging.getLogger(__name__)


def _new_producer_id() -> str:
    return f"sluicemq-router-{secrets.token_hex(4)}"


@dataclass(frozen=True)
class QueryPlan:
    """The literals of a query. Changing one takes a new query."""

    shapes: frozenset[Shape] = frozenset()
    quarantine: frozenset[str] = frozenset()
    """Missing topics on which a query has failed."""
    exact_guard: bool = False
    """Whether headers count when a record is measured."""
    generation: Generation = FIRST
    missing: frozenset[str] = frozenset()
    """The targets that do not exist: the quarantine, those of the table's routes, and recently removed ones."""
    producer_id: str = field(default_factory=_new_producer_id)
    """The sink's `client.id`. Spark shares one producer among queries with equal options and flushes all of it after
    each batch, so only a new id gets rid of records that cannot be delivered."""
    block_seconds: float = BLOCK_SECONDS
    """That producer's wait for metadata or room. It changes only with the id, or Spark would make another producer."""
    source_ends: SourceOffsets | None = None
    """The end offsets of `tbmq.msg.all` just before the table was surveyed."""
    checkpoint: Path | None = None
    """Scratch space for Spark. No other query ever uses it."""
    survey: Survey | None = None
    """The route table just before the query read it."""
    sharing: Sharing = field(default_factory=Sharing)
    has_hooked_topic: bool = False
    """Whether `tbmq.msg.hooked` exists, as it does once a router has had hooks."""

    @property
    def has_backlog(self) -> bool:
        """Whether the query starts far behind the end of `tbmq.msg.all`."""
        starts = self.generation.starts or {}
        return sum((self.source_ends or {}).values()) - sum(starts.values()) > BACKLOG_RECORDS

    @property
    def has_small_table(self) -> bool:
        """Whether its route table loads at once."""
        return self.survey is not None and self.survey.routes <= SMALL_TABLE_ROUTES

    @property
    def skipped(self) -> frozenset[str]:
        """The topics that this query does not write to, even for in-band routes."""
        return self.missing.union(self.quarantine, self.generation.paused)

    def lost_targets(self, topics: KafkaTopics) -> frozenset[str]:
        """The missing topics whose messages somebody misses.

        The routes to a missing downlink, as in a restored cluster, are those of offline clients. An application's
        topic without a route in the table is that of an ended session.
        """
        return frozenset(
            name
            for name in self.skipped.difference(self.generation.paused)
            if (self.survey and name in self.survey.topics) or not name.startswith(topics.application_prefix)
            if not name.startswith(topics.downlink_prefix) and not topics.is_for_reports(name)
        )


class Planner:
    """Derives each plan from the one before. Planning raises `RouteTableError` if Kafka does not answer."""

    def __init__(
        self,
        kafka: Kafka,
        topics: KafkaTopics,
        snapshot_dir: Path,
        scratch: Path,
        metrics: RouterMetrics,
        may_store: Callable[[], bool] = lambda: True,
        has_fixed_tables: bool = True,
    ) -> None:
        """`has_fixed_tables` is false if a query loads the route table for each batch."""
        self._kafka = kafka
        self._topics = topics
        self._scratch = scratch
        self.sharing = Sharing()
        self._may_store = may_store
        self._has_fixed_tables = has_fixed_tables
        self._claimed: set[int] = set()
        self._router_log = RouterLog(kafka, topics)
        self._saved = Generation(0, None)
        self._metrics = metrics
        self._survey = partial(survey_table, kafka, topics, snapshot_dir)
        self._source = RouteLog(kafka, topics.publishes)
        self._subscriptions = RouteLog(kafka, topics.subscriptions)
        self._surveyed: Mapping[int, int] = {}
        self._removals: dict[str, int] = {}
        self._quarantine = frozenset[str]()
        self._exact_guard = False
        self._was_buffer_full = False
        self._refresh_at = 0.0
        self._partitions = 0
        self.targets = TargetWatch(kafka, topics)

    def prepare(self) -> None:
        """Check that Kafka is ready, and create the router's topic."""
        self._subscriptions.ends()
        self._source_ends()
        self._router_log.create()
        self._removals = self._router_log.removals()  # now, so that a takeover has little to read

    def restart(self, previous: QueryPlan) -> QueryPlan:
        """Plan a query from the stored position, while this router runs none.

        Raises:
            CheckpointError: The position is invalid, or does not belong to this `tbmq.msg.all`.
        """
        position = self._router_log.load() or Position(previous.generation)
        if position.generation.offsets is None:
            _log.warning(
                "%s has no position; routing %s from its start", self._topics.router, self._source.topic
            )
        topic_id = self._verify_source(position.generation)
        self._quarantine |= position.quarantine
        if position.generation.number not in self._claimed:
            self._metrics.drops.take_over(position.generation.offsets or {})
        plan = self._plan(previous, replace(position.generation, topic_id=topic_id))
        return self._claim(self._with_new_producer(plan), previous, position.table_versions)

    def succeed(self, running: QueryPlan, proven: SourceOffsets | None) -> QueryPlan:
        """Plan a generation to take over from a running one.

        Args:
            running: The plan of that one.
            proven: How far it has written to all topics that it does not skip; by default, as far as is known.
        """
        plan = self._plan(running, self._reached(running, proven))
        if plan.skipped - running.skipped:
            plan = self._with_new_producer(plan)
        return self._claim(plan, running, self._table_versions(running))

    def save(self, running: QueryPlan, proven: SourceOffsets | None = None) -> None:
        """Store the progress of a query, if it has made any. The arguments are those of `succeed`."""
        self._follow_missing(running.lost_targets(self._topics))
        reached = self._reached(running, proven)
        if reached == self._last_saved(running) or not self._may_store():
            return
        if running.missing and running.missing & self._source.existing_topics():
            return  # only the next plan knows where the backlog of a recreated topic starts
        self._store(Position(reached, running.quarantine, self._table_versions(running)))
        self._saved = reached

    def unsaved_records(self, running: QueryPlan) -> int:
        """How many records a successor would have to read again."""
        return sum(self._source.ends().values()) - sum((self._last_saved(running).offsets or {}).values())

    def is_outdated(self, plan: QueryPlan) -> bool:
        """Whether a target topic is to be paused or has returned. Cheap enough for a loop."""
        if time.monotonic() >= self._refresh_at:
            with contextlib.suppress(RouteTableError):
                self._source_ends()
                self.targets.refresh(plan.missing)
                self._removals = self._router_log.removals()
            pause = REFRESH_SECONDS * max(1.0, len(self.targets.existing) / _MANY_TOPICS)
            self._refresh_at = time.monotonic() + pause
        if not plan.has_hooked_topic and self._topics.hooked in self.targets.existing:
            return True
        has_returned = bool(plan.missing & self.targets.existing)
        return has_returned or self._to_pause(plan.generation) != set(plan.generation.paused)

    def is_table_stale(self, *, is_resting: bool) -> bool:
        """Whether a coordinator wants a new table, or many subscriptions have changed since the last plan.

        Just after a rollover it takes twice as many. False if Kafka does not answer.
        """
        needed = 2 * STALE_RECORDS if is_resting else STALE_RECORDS
        try:
            ends = self._subscriptions.ends()
        except RouteTableError:
            return False
        changes = sum(ends.values()) - sum(self._surveyed.values())
        return changes >= needed or self._router_log.table_request.is_open(self._surveyed, ends)

    def is_current(self, plan: QueryPlan) -> bool:
        """Whether a successor would route exactly as this plan does; False if that is unknown."""
        if plan.has_backlog or plan.exact_guard:
            return False  # it would have an endless batch, or newer size limits
        survey = self.survey()
        if survey is None or survey != plan.survey:
            return False
        return survey.topics - self.targets.existing == survey.topics & plan.missing

    def survey(self) -> Survey | None:
        """The current table, which also keeps its snapshot from expiring; None if Kafka does not answer."""
        try:
            self._source_ends()
            return self._survey()
        except RouteTableError:
            return None

    def has_uncovered_routes(self, plan: QueryPlan) -> bool:
        """Whether a reloaded table has shapes that the plan lacks, or routes that it would drop without a report.

        False if Kafka does not answer.
        """
        with contextlib.suppress(RouteTableError):
            survey = self._survey()
            unseen = replace(plan, missing=survey.topics - self.targets.existing, survey=survey)
            suspects = unseen.lost_targets(self._topics) - plan.lost_targets(self._topics)
            return not survey.shapes <= plan.shapes or bool(
                suspects and suspects - self._source.existing_topics()
            )
        return False

    def avoid(self, failure: Failure) -> bool:
        """Make later plans avoid a failure; False if no plan is sure to."""
        self._was_buffer_full = failure.is_buffer_full
        with contextlib.suppress(RouteTableError):
            if failure.suspects and (missing := failure.suspects - self._source.existing_topics()):
                _log.error(
                    "Kafka topics are missing and get no records until they exist: %s", _names(missing)
                )
                self._metrics.quarantines.inc(len(missing))
                self._quarantine |= missing
                return True
        if failure.is_too_large and not self._exact_guard:
            _log.error("A record was too large for Kafka; measuring headers too from now on")
            self._exact_guard = True
            return True
        return False

    def _plan(self, previous: QueryPlan, reached: Generation) -> QueryPlan:
        # Before the survey, or a fence could be skipped.
        starts = self._source.starts()
        ends = self._source_ends()
        survey = self._survey()
        self._metrics.surveyed(survey)
        self._surveyed = survey.versions
        offsets = self._retained(reached.offsets or starts, starts, "any target")
        self._removals = self._router_log.removals()
        suspects = self._quarantine | survey.topics | self._removed_after(epoch_ms() - REMOVED_MS)
        self.targets.watch(previous.missing, suspects, offsets)
        self.targets.refresh(suspects)
        existing = self.targets.existing
        self._quarantine -= existing
        self._metrics.missing.set(len((self._quarantine | survey.topics) - existing))

        returned = {name: self.targets.last_missing_at(name) for name in previous.missing & existing}
        backlogs = {
            name: self._retained(position, starts, name)
            for name, position in {**returned, **reached.resumed, **reached.paused}.items()
            if name in existing
        }
        self._count_deleted(reached, starts)
        paused = {name: backlogs.pop(name, offsets) for name in self._to_pause(reached)}
        if new := self.targets.outages.difference(reached.paused):
            _log.error(
                "Kafka topics are unavailable; their messages wait in %s: %s", self._source.topic, _names(new)
            )
        if backlogs:
            _log.info(
                "Kafka topics are available again; routing their backlog: %s", _names(frozenset(backlogs))
            )
        generation = replace(reached, offsets=offsets, paused=paused, resumed=backlogs)
        return QueryPlan(
            survey.shapes,
            self._quarantine,
            self._exact_guard,
            generation,
            suspects - existing,
            previous.producer_id,
            previous.block_seconds,
            ends,
            survey=survey,
            sharing=self.sharing,
            has_hooked_topic=self._topics.hooked in existing,
        )

    def _source_ends(self) -> SourceOffsets:
        """Raises `PartitionsChangedError`: a query would not read new partitions, and Spark may lack their slots."""
        ends = self._source.ends()
        self._partitions = self._partitions or len(ends)
        if len(ends) > self._partitions:
            raise PartitionsChangedError(self._source.topic, self._partitions, len(ends))
        return ends

    def _with_new_producer(self, plan: QueryPlan) -> QueryPlan:
        seconds = block_seconds(self._kafka)
        if self._was_buffer_full:
            self._was_buffer_full = False
            seconds = max(seconds, min(2 * plan.block_seconds, LONGEST_BLOCK_SECONDS))
        return replace(plan, producer_id=_new_producer_id(), block_seconds=seconds)

    def _to_pause(self, generation: Generation) -> frozenset[str]:
        announced = self._removed_after(epoch_ms()) & self.targets.existing
        return self.targets.outages | self.targets.unavailable.intersection(generation.paused) | announced

    def _removed_after(self, at_ms: int) -> set[str]:
        return {name for name, until_ms in self._removals.items() if until_ms > at_ms}

    def _last_saved(self, running: QueryPlan) -> Generation:
        return self._saved if self._saved.number == running.generation.number else running.generation

    def _reached(self, running: QueryPlan, proven: SourceOffsets | None) -> Generation:
        committed = committed_offsets(running.checkpoint, self._source.topic) if running.checkpoint else {}
        return self._last_saved(running).advance(proven or committed)

    def _retained(self, offsets: SourceOffsets, starts: SourceOffsets, target: str) -> SourceOffsets:
        """Move offsets up to the log's start. Below it, a real-time task fails or, at offset 0, waits forever."""
        if lost := sum(max(0, start - offsets.get(number, start)) for number, start in starts.items()):
            _log.error(
                "Retention deleted up to %d records of %s before they were routed to %s; skipping them",
                lost,
                self._source.topic,
                target,
            )
        return {number: max(start, offsets.get(number, start)) for number, start in starts.items()}

    def _count_deleted(self, reached: Generation, starts: SourceOffsets) -> None:
        """Count each record that `_retained` skips once, however many targets lack it."""
        backlogs = (reached.resumed | reached.paused).items()
        positions = [
            reached.offsets or starts,
            *(at for name, at in backlogs if name in self.targets.existing),
        ]
        unrouted = {
            number: min(at.get(number, start) for at in positions) for number, start in starts.items()
        }
        if self._may_store():
            self._metrics.drops.add_deleted(unrouted, starts)

    def _follow_missing(self, names: Iterable[str]) -> None:
        self._metrics.drops.follow_missing({name: self.targets.last_missing_at(name) for name in names})

    def _table_versions(self, running: QueryPlan) -> tuple[int, ...] | None:
        if not self._has_fixed_tables or running.survey is None:
            return None
        return tuple(version for _, version in sorted(running.survey.versions.items()))

    def _store(self, position: Position) -> None:
        self._router_log.store(position)
        self._metrics.drops.advance(position.generation.offsets or {})

    def _verify_source(self, reached: Generation) -> str:
        """Return the source's topic id, unless its offsets have gone back."""
        _, topic_id = self._source.identity()
        try:
            if reached.topic_id not in (None, topic_id):
                raise LogTruncatedError(f"{self._source.topic} was recreated, or this is another cluster")
            ends = self._source.ends()
            for number, offset in (reached.offsets or {}).items():
                if number not in ends:
                    raise LogTruncatedError(f"{self._source.topic} has no partition {number}")
                if offset > ends[number]:
                    self._source.bounds(number, offset)
        except LogTruncatedError as error:
            raise CheckpointError(
                f"the position in {self._topics.router} does not match Kafka: {error}. New messages would be "
                'skipped or dropped as duplicates. Check --kafka, or see "Kafka lost data" in docs/backup.md.'
            ) from None
        return topic_id

    def _claim(
        self, plan: QueryPlan, previous: QueryPlan, table_versions: tuple[int, ...] | None
    ) -> QueryPlan:
        generation = replace(plan.generation, number=self._router_log.claim())
        self._claimed.add(generation.number)
        in_use = plan.lost_targets(self._topics) | self.targets.existing
        self._follow_missing(previous.lost_targets(self._topics) & in_use)
        if self._may_store():
            self._store(Position(generation, plan.quarantine, table_versions))
        self._metrics.quarantined.set(len(plan.quarantine) + len(generation.paused))
        checkpoint = self._scratch / f"generation-{generation.number}-{secrets.token_hex(4)}"
        return replace(plan, generation=generation, checkpoint=checkpoint)


def _names(topics: frozenset[str]) -> str:
    return ", ".join(sorted(topics))
