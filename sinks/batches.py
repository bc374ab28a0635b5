"""The driver's side of a batch: runs it on Spark's workers, and retries until all of it is stored."""

import logging
import re
import threading
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import Any

import pyarrow as pa  # type: ignore[import-untyped]
from pyspark.sql import DataFrame
from pyspark.sql.udf import UserDefinedFunction
from pyspark.util import PythonEvalType

from sinks.errors import BatchFailedError, PositionLostError, SinkError, SinkStoppedError
from sinks.outcomes import OUTCOME_SCHEMA, Outcome, WriteFailure, decode_outcome
from sinks.progress import Progress
from sinks.retries import PAUSE_SECONDS, retry_until_available
from sluicemq.telemetry.spark_job import with_remedy

Work = Callable[[Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]]
"""A `mapInArrow` function: takes a task's rows and yields one outcome per Kafka partition."""

_PYTHON_ERROR = re.compile(r"[\w.]+(Error|Exception)(: |$)")

_log = logging.getLogger(__name__)


def run_on_workers(batch: DataFrame, work: Work) -> list[dict[str, Any]]:
    """Stream a batch through Spark's Python workers; returns the outcome rows."""
    # Coalescing does not shuffle, so partitions stay whole and ordered. More tasks than slots would only queue, and
    # starting a Python task costs more than a small batch.
    batch = batch.coalesce(batch.sparkSession.sparkContext.defaultParallelism)
    # `DataFrame.mapInArrow` would load pandas only to check its version.
    function = UserDefinedFunction(work, OUTCOME_SCHEMA, evalType=PythonEvalType.SQL_MAP_ARROW_ITER_UDF)
    outcomes = batch._jdf.mapInArrow(function(*batch.columns)._jc, False, None)
    return [row.asDict() for row in DataFrame(outcomes, batch.sparkSession).collect()]


def run_in_driver(batch: DataFrame, work: Work) -> list[dict[str, Any]]:
    """The same without a worker, for a batch that fits in memory."""
    return [row for outcome in work(iter(batch.toArrow().to_batches())) for row in outcome.to_pylist()]


@dataclass
class BatchWriter:
    """The `foreachBatch` callback; one instance per query."""

    reach: Callable[[], object]
    """Probes the store; raises StoreUnavailableError while it is unavailable."""
    work: Callable[[dict[int, int | None]], Work]
    """Builds the workers' function from the known positions."""
    known: dict[int, int | None]
    """The driver's last known position of each partition."""
    progress: Progress
    stopping: threading.Event
    failure: SinkError | None = None
    """The error that ended the query; Spark propagates exceptions only as text."""
    drain: Callable[[], Generator[Work]] | None = None
    """For a batch that a full store has rejected: frees memory before each further attempt, and yields its work."""
    run: Callable[[DataFrame, Work], list[dict[str, Any]]] = run_on_workers

    def __call__(self, batch: DataFrame, _batch_id: int) -> None:
        """Write a batch; returns when all of it is in the store.

        Raises:
            PositionLostError: The stored position moved back.
            BatchFailedError: Spark could not run it.
            SinkStoppedError: The sink is stopping.
        """
        if self.stopping.is_set():
            raise SinkStoppedError("the sink is stopping")
        try:
            self.progress.batches += 1
            self._write(batch)
            self.progress.complete_batch()
        except SinkError as error:
            self.failure = error
            raise
        except Exception as error:
            # Keep it short: Spark parses the message with a regular expression, which overflows the query thread's
            # stack on a long Java stack trace.
            self.failure = BatchFailedError(last_cause(str(error)))
            raise self.failure from None

    def _write(self, batch: DataFrame) -> None:
        while troubles := self._attempt(batch, self.work(dict(self.known))):
            if WriteFailure.STORE_FULL in troubles and self.drain is not None:
                with closing(self.drain()) as attempts:
                    while self._attempt(batch, next(attempts)):
                        self._pause()
                return
            self._pause()

    def _pause(self) -> None:
        self.stopping.wait(PAUSE_SECONDS)
        retry_until_available(self.reach, self.stopping)

    def _attempt(self, batch: DataFrame, work: Work) -> set[WriteFailure]:
        self.progress.writing_since = self.progress.clock()
        try:
            rows = self.run(batch, work)
        finally:
            self.progress.writing_since = None
        outcomes = [decode_outcome(row) for row in rows]
        for outcome in outcomes:
            self.progress.add(outcome.counters)
            self.progress.ranking.extend(outcome.drops)
            self._apply_outcome(outcome)
        return {outcome.trouble for outcome in outcomes if outcome.trouble}

    def _apply_outcome(self, outcome: Outcome) -> None:
        if outcome.trouble is WriteFailure.POSITION_LOST:
            raise PositionLostError(outcome.reason)
        self.known[outcome.partition] = outcome.next_offset
        if outcome.trouble:
            _log.warning("%s; retrying the batch", outcome.reason)
            if outcome.trouble is not WriteFailure.STALE:
                self.progress.fail(outcome.reason or outcome.trouble)


def last_cause(text: str) -> str:
    """The innermost cause of an error of the JVM or of a Python worker, in one line, with a known remedy."""
    return with_remedy(_innermost(text), text)


def _innermost(text: str) -> str:
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    # A worker's exception, whose last line names the cause, or a worker that could not start.
    python = [
        line
        for line in lines
        if _PYTHON_ERROR.match(line) and not line.startswith(("java.", "org.", "py4j."))
    ]
    if python:
        return python[-1][:300]
    # Py4J prints the failed call, then the Java exception on a line that starts with a colon.
    causes = [line for line in lines if line.startswith(("Caused by:", ": "))]
    if causes:
        return causes[-1].removeprefix(": ")[:300]
    return lines[0][:300] if lines else "no reason given"
