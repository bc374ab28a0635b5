"""Adapts the session store to the supervisor's `Destination` interface."""

import functools
import json
import logging
import threading
from collections.abc import Callable, Generator, Iterable, Mapping
from contextlib import suppress
from typing import Any, override

from pyspark.sql import DataFrame

from sinks.batches import BatchWriter, Work, run_in_driver, run_on_workers
from sinks.destination import Destination
from sinks.errors import SinkStoppedError
from sinks.log import REBUILD_REMEDY, read_log
from sinks.outcomes import WriteFailure
from sinks.persisted.folding import FoldTask, fold_partitions
from sinks.persisted.log_retention import extend_retention
from sinks.persisted.read_ahead import ReadAhead
from sinks.persisted.records import COLUMNS, FETCH_BYTES
from sinks.persisted.store import StoreSettings, read_positions
from sinks.progress import Progress
from sluicemq.columns.offsets import before_offsets
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sharing import Sharing
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.stores import Store, StoreUnavailableError

ACKNOWLEDGEMENT_SECONDS = 10.0
"""How long a broadcast waits before it is stored. Forwarders keep the log's last 30 s in memory."""
_MOST_WAITS = 2  # the second is for broadcasts that have come during the first
_RECORDS_IN_DRIVER = 8
"""An idle broker's batches hold only the router's markers, and should start no Python worker. A record may have
16 MiB, so the driver takes no more."""
_DRAIN_ATTEMPTS = 60
"""Reading ahead starts over after this many attempts, and then ever more rarely. A failover of the store can undo its
deletions without moving a position."""

_log = logging.getLogger(__name__)


class PersistedDestination(Destination):
    """Implements `sinks.destination.Destination`."""

    remedy = REBUILD_REMEDY

    def __init__(
        self,
        settings: StoreSettings,
        kafka: Kafka | None = None,
        topics: KafkaTopics | None = None,
        sharing: Callable[[], Sharing] = Sharing,
    ) -> None:
        """Open the store. Without `kafka`, a full store does not drain and its deduplication offsets are not checked.

        Raises:
            StoreUrlError: The URL is invalid or unsupported.
            StoreUnavailableError: The store is unavailable or too old, or denies a command.
        """
        self._settings = settings
        self._store: Store = settings.open()
        try:
            self._store.check_requirements()
        except StoreUnavailableError:
            self._store.close()
            raise
        self._progress = Progress()
        self._kafka = kafka
        self._topics = topics or KafkaTopics(settings.prefix)
        self._offsets = None if kafka is None else Offsets(kafka, committed=False)
        self._sharing = sharing
        self._log_starts: dict[int, int] = {}
        self._retention_problem: str | None = None

    @override
    def positions(self, partitions: Iterable[int]) -> dict[int, int | None]:
        return read_positions(self._store, partitions)

    @override
    def writer(
        self, positions: Mapping[int, int | None], progress: Progress, stopping: threading.Event
    ) -> BatchWriter:
        known = dict(positions)
        self._progress = progress
        self._extend_retention()
        writer = BatchWriter(lambda: self._store.partition_position(0), self._work, known, progress, stopping)
        if self._kafka is not None:
            writer.drain = functools.partial(self._drain, self._kafka, known, stopping)
            offsets = Offsets(self._kafka, committed=False, is_cancelled=stopping.is_set)
            writer.work = functools.partial(self._first_work, offsets)
            writer.run = functools.partial(self._run, self._kafka, offsets, known, stopping)
        return writer

    @override
    def problem(self) -> str | None:
        return self._marks_beyond_source() or self._store.misconfiguration() or self._retention_problem

    def tidy(self, now: float) -> None:
        """Delete messages past their time to live, and see that the log keeps the others."""
        self._extend_retention()
        deleted = self._store.drop_expired(now)
        for partition, offset in self._ttl_offsets(now).items():
            deleted += self._store.expire_overflows(partition, offset)
        if deleted:
            self._progress.total.past_ttl += deleted
            self._progress.ranking.extend(self._store.drops.take())
            _log.info("Deleted %d expired messages", deleted)

    @override
    def close(self) -> None:
        self._store.close()

    def _extend_retention(self) -> None:
        if self._kafka is not None:
            self._retention_problem = extend_retention(
                self._kafka, self._topics.persisted, self._settings.limits
            )

    def _ttl_offsets(self, now: float) -> dict[int, int]:
        """By partition, where the log's records that are within the time to live begin."""
        if self._offsets is None:
            return {}
        since_ms = int((now - self._settings.limits.ttl_seconds) * 1_000)
        try:
            return self._offsets.at_time(self._topics.persisted, since_ms)
        except KafkaException:
            return {}  # until the next time

    def _marks_beyond_source(self) -> str | None:
        if self._offsets is None:
            return None
        topic = self._topics.publishes
        try:
            partitions = range(self._offsets.partition_count(self._topics.persisted))
            positions = [self._store.partition_position(partition) for partition in partitions]
            ends = self._offsets.ends(topic)  # second, so that no mark is newer than the ends
        except KafkaException:
            return None  # an outage has its own check, and this sink needs no ACL on that topic
        for position in filter(None, positions):
            marks = json.loads(position.repeats)["marks"]
            for partition, end in ends.items():
                if (mark := marks.get(str(partition), -1)) >= end:
                    return (
                        f"the store has seen offset {mark} of {topic} partition {partition}, which ends at {end}, so "
                        "new messages are dropped as duplicates; the topic was recreated or has lost records: see "
                        "docs/development/kafka-format.md#when-offsets-go-back"
                    )
        return None

    def _drain(
        self, kafka: Kafka, known: dict[int, int | None], stopping: threading.Event
    ) -> Generator[Work]:
        attempts = _DRAIN_ATTEMPTS
        while True:
            ahead = ReadAhead(kafka, self._topics.persisted, self._store, stopping)
            for _ in range(attempts):
                ahead.advance(known)
                yield self._work(dict(known), finished=ahead.finished)
            attempts *= 2

    def _run(
        self,
        kafka: Kafka,
        offsets: Offsets,
        known: dict[int, int | None],
        stopping: threading.Event,
        batch: DataFrame,
        work: Work,
    ) -> list[dict[str, Any]]:
        """After a wait it stores the log beyond the batch's end, and the next batches skip that part."""
        ends = self._ends(offsets)
        if (
            ends
            and sum(end - (known.get(partition) or 0) for partition, end in ends.items())
            <= _RECORDS_IN_DRIVER
        ):
            is_stored = before_offsets({partition: at or 0 for partition, at in known.items()})
            outcomes = run_in_driver(batch.where(~is_stored), work)
        else:
            outcomes = run_on_workers(batch, work)
        for waits_left in reversed(range(_MOST_WAITS)):
            if not (
                early := [outcome for outcome in outcomes if outcome["trouble"] == WriteFailure.TOO_EARLY]
            ):
                break
            for outcome in early:
                outcome["trouble"] = None
            work = self._work(dict(known), recent_from=self._ends(offsets) if waits_left else {})
            if stopping.wait(ACKNOWLEDGEMENT_SECONDS):
                raise SinkStoppedError("the sink is stopping")
            rest = read_log(batch.sparkSession, kafka, self._topics.persisted, known, FETCH_BYTES)
            outcomes += run_on_workers(rest.select(*COLUMNS), work)
        return outcomes

    def _ends(self, offsets: Offsets) -> dict[int, int]:
        try:
            return offsets.ends(self._topics.persisted)
        except KafkaException:
            return {}

    def _first_work(self, offsets: Offsets, known: dict[int, int | None]) -> Work:
        with suppress(KafkaException):  # a start moves seldom, so the last answer will do
            self._log_starts = offsets.starts(self._topics.persisted, known)
        return self._work(known, recent_from=known)

    def _work(self, known: dict[int, int | None], **options: Any) -> Work:
        task = FoldTask(
            self._settings, known, sharing=self._sharing(), log_starts=self._log_starts, **options
        )
        return functools.partial(fold_partitions, task=task)
