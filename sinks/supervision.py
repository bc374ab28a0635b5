"""Keeps a sink's query running, always starting it from the destination's stored positions.

store unavailable       → wait, here or within the batch (batches.py)
position moved back     → restart immediately from the stored position
again without progress  → report a failure, wait and restart
Kafka unavailable       → wait
not the cluster's store → fail
store ahead of Kafka    → fail: an operator must decide which one is correct
overtaken by retention  → count the gap, and restart after it
asked to finish         → store what Kafka has by now, and end
stalled batch           → restart
any other failure       → restart, up to `MAX_FAILURES` times
"""

import contextlib
import logging
import tempfile
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from py4j.protocol import Py4JError, Py4JJavaError  # type: ignore[import-untyped]
from pyspark.errors import PySparkException
from pyspark.sql.streaming.query import StreamingQuery

from sinks.batches import last_cause
from sinks.destination import Destination, Writer
from sinks.errors import (
    BatchFailedError,
    LogUnavailableError,
    PositionLostError,
    SinkFailedError,
    SinkStoppedError,
)
from sinks.log import check_ends, log_ends, overtaken
from sinks.log_time import confirmed_time
from sinks.progress import Progress
from sinks.retries import retry_until_available
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import Backoff
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.gaps import report_gap
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.stores import StoreUnavailableError

MAX_FAILURES = 5
"""Consecutive failures tolerated before the sink fails. Waiting for Kafka or the store does not count."""
STEADY_SECONDS = 120.0
"""A query that runs this long resets the failure count."""
BACK_OFF_SECONDS = 1.0
"""The longest delay before the first restart; doubles with each consecutive failure."""
WATCH_SECONDS = 0.25
"""The query's polling interval; bounds the response time to SIGTERM."""
CHECK_SECONDS = 10.0
"""How often to check the stored positions, so that an emptied store is rebuilt even without traffic."""
STALL_SECONDS = 300.0
"""How long workers may spend on a batch without moving any position. Doubled after each stall, in case it is slow."""
FINISH_SECONDS = 45.0
"""How long the last batches may take. The deployment files allow 60 s for a stop."""
TIDY_SECONDS = 3_600.0
"""How often to delete expired data."""

_log = logging.getLogger(__name__)


@dataclass
class Supervisor:
    """Runs and restarts a sink's query until stopped."""

    start: Callable[[Writer, str], StreamingQuery]
    """Starts a query, given its writer and checkpoint directory."""
    started: Callable[[], None]
    """Called once, when the first query runs."""
    kafka: Kafka
    topic: str
    open: Callable[[], Destination]
    """Opens the destination; raises StoreUnavailableError while it is unavailable."""
    scratch: str | None = None
    """The parent directory of the disposable checkpoints; None for the system's temporary directory."""
    check_seconds: float = CHECK_SECONDS
    tidy_seconds: float = TIDY_SECONDS
    progress: Progress = field(default_factory=Progress)
    destination: Destination | None = None
    """None until it has been opened, and after `run` ends."""
    query: StreamingQuery | None = None
    """The newest query."""
    restarts: int = 0
    """How many queries were started after the first one."""
    stall_seconds: float = STALL_SECONDS
    verify: Callable[[], str | None] = lambda: None
    """Checks that the destination is the cluster's, before each query and periodically. Returns its id, if any."""
    store_id: str | None = None
    """The last result of `verify`."""
    tidies_at_start: bool = False
    """Whether to tidy before each query, for a run that may end before `tidy_seconds` have passed."""
    start_last: Callable[[Writer, str], StreamingQuery] | None = None
    """As `start`, for a query that ends when it has caught up."""
    check_version: Callable[[], object] = lambda: None
    """As `sluicemq.kafka_io.version_check.check_version`. It is called once Kafka answers, before the first query."""
    _is_finishing: bool = False
    _counted_until: dict[int, int] = field(default_factory=dict)
    _positions: Mapping[int, int | None] = field(default_factory=dict)
    _moved_at: float = 0.0
    _tidied_at: float = field(default_factory=time.monotonic)
    _stopping: threading.Event = field(default_factory=threading.Event)
    _announced: bool = False
    _failures: int = 0
    _pauses: Backoff = field(
        default_factory=lambda: Backoff(BACK_OFF_SECONDS, BACK_OFF_SECONDS * 2**MAX_FAILURES)
    )

    def stop(self) -> None:
        """End the running query soon; may be called from a signal handler."""
        self._stopping.set()

    def finish(self) -> None:
        """Store what Kafka has by now, and end. A failing sink ends at once. May be called from a signal handler."""
        if self.start_last is None or self.progress.failure:
            self.stop()
        elif not (self._is_finishing or self._stopping.is_set()):
            self._is_finishing = True
            deadline = threading.Timer(FINISH_SECONDS, self.stop)
            deadline.daemon = True
            deadline.start()

    def stops_within(self, seconds: float) -> bool:
        """Wait up to `seconds` for `stop`; returns whether it was called."""
        return self._stopping.wait(seconds)

    def run(self) -> None:
        """Run until `stop` is called or the query ends by itself.

        Raises:
            StoreAheadError: The store is ahead of Kafka.
            SinkFailedError: The query failed repeatedly, or the destination is not writable.
            StoreUrlError: The URL is invalid or unsupported.
            StoreVersionError: The store is of another release.
            KafkaIOError: The cluster has another version, or denies reading it.
        """
        try:
            destination = retry_until_available(self.open, self._stopping, self.progress.fail)
        except SinkStoppedError:
            return
        except Py4JJavaError as error:  # from a Hadoop file system
            raise SinkFailedError(last_cause(str(error))) from None
        with contextlib.closing(destination):
            self.destination = destination
            try:
                self._run_queries(destination)
            finally:
                self.destination = None
                if self._is_finishing and self._stopping.is_set():
                    _log.warning(
                        "Stopping before the end of %s; start the sink within its retention", self.topic
                    )

    def _run_queries(self, destination: Destination) -> None:
        outage = Backoff(BACK_OFF_SECONDS)
        records_when_lost = None
        while not self._stopping.is_set():
            began_at = time.monotonic()
            try:
                if not self._is_finishing:
                    self._run_query(destination, self.start)
                if self._is_finishing and self.start_last and not self._stopping.is_set():
                    self._run_query(destination, self.start_last)
                return
            except SinkStoppedError:
                return
            except PositionLostError as error:
                _log.warning("%s; resuming from the stored offset", error)
                if records_when_lost == self.progress.total.records:
                    self.progress.fail(f"it keeps restarting without progress: {error}")
                    self._stopping.wait(outage.pause())
                records_when_lost = self.progress.total.records
            except (LogUnavailableError, KafkaNotReadyError) as error:
                _log.error("Waiting for Kafka: %s", error)
                self.progress.fail(str(error))
                self._stopping.wait(outage.pause())
            except (PySparkException, BatchFailedError, Py4JJavaError) as error:
                if self._stopping.is_set():
                    return
                self._back_off(error, time.monotonic() - began_at)
            finally:
                self.progress.log_summary(now=True)
            self.restarts += 1

    def _run_query(self, destination: Destination, start: Callable[[Writer, str], StreamingQuery]) -> None:
        """Run one query until it ends or is stopped."""
        partitions = log_ends(self.kafka, self.topic)
        if not self._announced:
            self.check_version()
        positions = retry_until_available(
            lambda: destination.positions(partitions), self._stopping, self.progress.fail
        )
        # Read the ends again: another sink may have written while this one waited for the store.
        check_ends(positions, log_ends(self.kafka, self.topic), self.topic, destination.remedy)
        self._count_deleted(positions)
        self.progress.starts = {
            number: offset or 0
            for number, offset in positions.items()
            if (offset or 0) < partitions.get(number, 0)
        }
        self.store_id = retry_until_available(self.verify, self._stopping, self.progress.fail)
        if problem := retry_until_available(destination.problem, self._stopping):
            _log.error("%s", problem)
        if self.tidies_at_start:
            self._tidy(destination)
        writer = destination.writer(positions, self.progress, self._stopping)
        with tempfile.TemporaryDirectory(
            prefix="checkpoint-", dir=self.scratch, ignore_cleanup_errors=True
        ) as checkpoint:
            query = self.query = start(writer, checkpoint)
            try:
                self._watch(query, writer, destination, is_last=start is self.start_last)
            except PySparkException:
                if writer.failure is not None:
                    raise writer.failure from None
                raise
            finally:
                # If the JVM has exited, the query has already stopped.
                with contextlib.suppress(Py4JError, ConnectionError):
                    query.stop()

    def _count_deleted(self, positions: Mapping[int, int | None]) -> None:
        """A gap fails a running query, so each one is found here."""
        for partition, start in overtaken(self.kafka, self.topic, positions).items():
            position = max(positions[partition] or 0, self._counted_until.get(partition, 0))
            if deleted := report_gap(self.topic, partition, position, start):
                self.progress.deleted_unread += deleted
                self._counted_until[partition] = start
                self._failures = 0

    def _watch(
        self, query: StreamingQuery, writer: Writer, destination: Destination, *, is_last: bool
    ) -> None:
        offsets = Offsets(self.kafka, committed=False, is_cancelled=self._stopping.is_set)
        check_at = time.monotonic() + self.check_seconds
        while not query.awaitTermination(WATCH_SECONDS):  # type: ignore[arg-type]
            if self._stopping.is_set() or (self._is_finishing and not is_last):
                return
            if writer.failure is not None:
                raise writer.failure
            if not self._announced and not query.status["message"].startswith("Initializing"):
                self._announced = True
                self.started()
            self.progress.log_summary()
            # Outages are left to the next batch and to the health checks.
            with contextlib.suppress(StoreUnavailableError, KafkaException, LogUnavailableError):
                if time.monotonic() >= check_at:
                    check_at = time.monotonic() + self.check_seconds
                    positions = check_positions(writer.known, destination)
                    # Spark follows a log that has shrunk, and workers would skip its new records as already stored.
                    check_ends(positions, offsets.ends(self.topic), self.topic, destination.remedy)
                    self._check_stall(positions)
                    self.store_id = self.verify()
                if time.monotonic() >= self._tidied_at + self.tidy_seconds:
                    self._tidy(destination)

    def _tidy(self, destination: Destination) -> None:
        self._tidied_at = time.monotonic()
        try:
            now = confirmed_time(self.kafka, self.topic, self._stopping.is_set)
        except KafkaException as error:
            raise LogUnavailableError(f"cannot read {self.topic}: {error.args[0].str()}") from None
        destination.tidy(now)

    def _check_stall(self, positions: Mapping[int, int | None]) -> None:
        now = self.progress.clock()
        since = self.progress.writing_since
        if positions != self._positions:
            self._positions = positions
            self._moved_at = now
        if since is not None and (stalled := now - max(since, self._moved_at)) > self.stall_seconds:
            self.stall_seconds *= 2
            raise BatchFailedError(f"a batch has stored nothing for {stalled:.0f} s; check Spark's executors")

    def _back_off(self, error: Exception, ran_seconds: float) -> None:
        cause = last_cause(str(error))
        _log.error("the query failed: %s", cause)
        self.progress.fail(f"the query failed: {cause}")
        self.progress.history.failed(cause)
        if ran_seconds > STEADY_SECONDS:
            self._failures = 0
            self._pauses.reset()
        self._failures += 1
        if self._failures > MAX_FAILURES:
            raise SinkFailedError(f"the query failed {self._failures} times in a row: {cause}")
        self._stopping.wait(self._pauses.pause())


def check_positions(known: Mapping[int, int | None], destination: Destination) -> dict[int, int | None]:
    """Return the destination's positions, checking that none is behind `known`.

    Raises:
        PositionLostError: A position moved back.
        StoreUnavailableError: The destination is unavailable.
    """
    # Copy first: a batch that finishes during the read can then only put the store ahead.
    before = dict(known)
    positions = destination.positions(before)
    for partition, stored in positions.items():
        had = before.get(partition)
        if had is not None and (stored is None or stored < had):
            raise PositionLostError(
                f"the stored offset of partition {partition} moved back from {had} to {stored}"
            )
    return positions
