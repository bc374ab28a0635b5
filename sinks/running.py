"""Runs one or more sinks as a process: Spark session, signal handling and exit status."""

import contextlib
import logging
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TextIO

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.sql import SparkSession
from pyspark.sql.streaming.query import StreamingQuery
from pyspark.sql.streaming.readwriter import DataStreamWriter

from sinks.batches import last_cause
from sinks.command_line import AVAILABLE_NOW
from sinks.errors import SinkError
from sinks.observed import Watched, observed
from sinks.status_reporter import StatusReporter
from sinks.supervision import Supervisor
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.version_check import check_cluster, check_version
from sluicemq.stores import StoreUrlError, StoreVersionError
from sluicemq.telemetry.background import exiting_on_failure
from sluicemq.telemetry.health import CachedCheck, Failure
from sluicemq.telemetry.jvm_signals import JVM_ERRORS, forwarding_sigterm
from sluicemq.telemetry.logs import configure_logs
from sluicemq.telemetry.settings import TelemetrySettings
from sluicemq.telemetry.spark_job import (
    JVM_GONE,
    NO_CONNECTOR,
    REPORT_FATAL_ERRORS,
    has_kafka_connector,
    log_spark_errors,
)

STARTED = "SINK STARTED"
"""Printed to standard output once every sink's query is running."""

SparkSettings = dict[str, str | int | float | bool | None]
"""Overrides of spark-defaults.conf, which is tuned for the router."""

PYTHON_WORKERS: SparkSettings = {
    "spark.python.daemon.module": "sinks.daemon",
    # Arrow batch limits: a message is cheapest if its acknowledgement is in the same one, and a 3 MiB record must fit.
    "spark.sql.execution.arrow.maxRecordsPerBatch": "10000",
    "spark.sql.execution.arrow.maxBytesPerBatch": str(4 << 20),
}
"""Settings for sinks that use Spark's Python workers."""

_SESSION: SparkSettings = {
    **REPORT_FATAL_ERRORS,
    "spark.scheduler.mode": "FAIR",
    # Checkpoints are disposable. The default manager starts several processes for the files of each batch.
    "spark.sql.streaming.checkpointFileManagerClass": (
        "org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager"
    ),
}

RETRY_SECONDS = 60.0
"""Delay before restarting a failed sink that shares its process with others."""

_BAD_URL = "its store's URL is invalid, or the driver is not installed; see the sink's log"


@dataclass(frozen=True)
class Source:
    """What a sink reads."""

    kafka: Kafka
    topics: KafkaTopics
    topic: str
    trigger: str

    @property
    def is_continuous(self) -> bool:
        """False for a one-off run, which must not overwrite the status of a running sink."""
        return self.trigger != AVAILABLE_NOW


@dataclass(frozen=True)
class Sink:
    """A runnable sink."""

    name: str
    """Used as the Spark application name and in logs."""
    settings: SparkSettings
    """Must not conflict between sinks that share a process."""
    supervised: Callable[[SparkSession, Callable[[], None]], Supervisor]
    """Creates the supervisor, which calls the second argument once its first query runs."""
    interval_ms: int
    """The batch interval."""
    source: Source
    queue_limit: int | None = None
    """For the status of the session sink."""


def start_triggered(
    stream: DataStreamWriter, trigger: str, interval_ms: int, checkpoint: str
) -> StreamingQuery:
    """Start a `foreachBatch` query with the given trigger and a local checkpoint."""
    # Use a file URI, since the cluster's default file system may not be local.
    stream = stream.option("checkpointLocation", Path(checkpoint).absolute().as_uri())
    if trigger == AVAILABLE_NOW:
        return stream.trigger(availableNow=True).start()
    return stream.trigger(processingTime=f"{interval_ms} milliseconds").start()


def run_sink(sink: Sink, telemetry: TelemetrySettings) -> int:
    """Run one sink until it is stopped, fails, or has caught up (available-now).

    Returns:
        0, or 1 after printing the cause to standard error.
    """
    return run_sinks(sink.name, [sink], telemetry, None)


@exiting_on_failure("sink")
def run_sinks(
    name: str,
    sinks: Sequence[Sink],
    telemetry: TelemetrySettings,
    retry_seconds: float | None = RETRY_SECONDS,
) -> int:
    """Run sinks concurrently until they are stopped or have caught up (available-now).

    Each has its own thread and query, and a fair share of Spark's task slots.

    Args:
        name: The Spark application name.
        sinks: The sinks to run.
        telemetry: Logging and metrics settings.
        retry_seconds: Delay before restarting a failed sink, unless all have failed; None disables restarts.

    Returns:
        0, or 1 after printing each sink's failure to standard error.
    """
    configure_logs(telemetry.log_format, telemetry.log_level, part="sink", sink=name)
    if len(sinks) > 1:
        for handler in logging.getLogger().handlers:
            handler.addFilter(_add_sink_name)
    started = _Started(len(sinks))
    running = [_Running(sink, started, retry_seconds) for sink in sinks]
    failure = None
    try:
        _check_access([sink.source for sink in sinks])
        for started_sink in running:
            started_sink.start_reporting()
        return 0 if _run_in_spark(name, running, telemetry) else 1
    except Exception as error:
        failure = explain_failure(error)
        if failure is None:
            failure = f"it crashed: {type(error).__name__}: {last_cause(str(error))}"
            raise
        _print_line(sys.stderr, f"The sink has {'not started' if started.missing else 'stopped'}: {failure}")
        return 1
    finally:
        with ThreadPoolExecutor() as pool:  # each may wait for Kafka
            list(pool.map(lambda sink: sink.stop_reporting(failure), running))


def _check_access(sources: Sequence[Source]) -> None:
    """An unreachable Kafka is no error here: the supervisors wait for it."""
    for kafka, topics in {(source.kafka, source.topics) for source in sources}:
        own = [source for source in sources if (source.kafka, source.topics) == (kafka, topics)]
        states = [topics.states] if any(source.is_continuous for source in own) else []
        check_cluster(kafka, topics, read={source.topic for source in own}, write=states)


def explain_failure(error: Exception) -> str | None:
    """The cause of an expected failure of the whole process."""
    if isinstance(error, KafkaIOError | SinkError):
        return str(error)
    if isinstance(error, Py4JJavaError):
        return last_cause(str(error))
    if isinstance(error, JVM_ERRORS):
        return JVM_GONE
    if isinstance(error, OSError) and error.filename:
        return f"cannot use {error.filename}: {error.strerror}"
    return None


@contextlib.contextmanager
def job_session(name: str, *settings: SparkSettings) -> Iterator[SparkSession]:
    """The process's Spark session, which stops when the block ends. Raises `SinkError` if it cannot read Kafka."""
    # The job logs a query's failure in one line. Py4J would add a traceback.
    logging.getLogger("py4j").setLevel(logging.CRITICAL)
    builder = SparkSession.builder.appName(name).config(map=_SESSION)
    for options in settings:
        builder = builder.config(map=options)
    spark = builder.getOrCreate()
    try:
        log_spark_errors(spark)
        if not has_kafka_connector(spark):
            raise SinkError(NO_CONNECTOR)
        yield spark
    finally:
        with contextlib.suppress(*JVM_ERRORS):
            spark.stop()


def _run_in_spark(name: str, running: Sequence[_Running], telemetry: TelemetrySettings) -> bool:
    with job_session(name, *(started_sink.sink.settings for started_sink in running)) as spark:
        watched = [started_sink.supervise(spark) for started_sink in running]
        signal.signal(signal.SIGINT, lambda *_: _stop(running))  # it has also ended the JVM
        signal.signal(signal.SIGTERM, lambda *_: _finish(running))
        with (
            forwarding_sigterm(spark, lambda: _finish(running)),
            observed(name, watched, telemetry.listen, {"spark": CachedCheck(lambda: check_spark(spark))}),
        ):
            return _run_all(spark, running)


def check_spark(spark: SparkSession) -> Failure | None:
    """The liveness check. It blocks while the JVM is frozen."""
    return Failure("the Spark context has stopped") if spark.sparkContext._jsc.sc().isStopped() else None


def _add_sink_name(record: logging.LogRecord) -> bool:
    """Prefix the logger name with the sink's name, taken from its thread."""
    if record.threadName and record.threadName.startswith("sluicemq-"):
        record.name = f"{record.threadName} {record.name}"
    return True


@dataclass
class _Started:
    """Prints `STARTED` once every sink has started."""

    missing: int
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def __call__(self) -> None:
        with self._lock:
            self.missing -= 1
            if not self.missing:
                _print_line(sys.stdout, STARTED)


@dataclass
class _Running:
    """One sink in its thread."""

    sink: Sink
    started: _Started
    retry_seconds: float | None
    supervisor: Supervisor = field(init=False)
    fatal_error: str | None = None
    """Why the sink failed; cleared when it restarts."""
    _reporter: StatusReporter | None = None

    def start_reporting(self) -> None:
        source = self.sink.source
        if source.is_continuous:
            self._reporter = StatusReporter(
                source.kafka, source.topics.states, self.sink.name, self.sink.queue_limit
            )

    def stop_reporting(self, process_failure: str | None) -> None:
        if self._reporter:
            self._reporter.close(self.fatal_error or process_failure)

    def supervise(self, spark: SparkSession) -> Watched:
        self.supervisor = self.sink.supervised(spark, self._started)
        source = self.sink.source
        self.supervisor.check_version = partial(check_version, source.kafka, source.topics)
        watched = Watched(self.sink.name, self.supervisor, self.sink.interval_ms)
        if self._reporter:
            self._reporter.watch(watched)
        return watched

    def run(self, spark: SparkSession, all_sinks: Sequence[_Running]) -> bool:
        """Run it to its end; False if the process must report a failure. Raises if the JVM is gone."""
        threading.current_thread().name = self.sink.name
        # One scheduler pool per sink, since jobs within a pool run in FIFO order.
        spark.sparkContext.setLocalProperty("spark.scheduler.pool", self.sink.name)
        while True:
            self.fatal_error = None
            try:
                self.supervisor.run()
            except (SinkError, StoreUrlError, StoreVersionError) as error:
                _print_line(sys.stderr, f"The sink has stopped: {error}")
                # In a malformed URL, the password may be anywhere.
                self.fatal_error = _BAD_URL if isinstance(error, StoreUrlError) else str(error)
                self.supervisor.progress.fail(self.fatal_error)
            else:
                self._print_total()
                return True
            if all(sink.fatal_error for sink in all_sinks):
                _stop(all_sinks)
                return False
            if self.retry_seconds is None:
                return False
            if self.supervisor.stops_within(self.retry_seconds):
                return True

    def _print_total(self) -> None:
        if not self.sink.source.is_continuous and not self.supervisor.stops_within(0):
            records = self.supervisor.progress.total.records
            _print_line(
                sys.stdout, f"The sink {self.sink.name} has caught up after reading {records:,} records."
            )

    def _started(self) -> None:
        if self._reporter:
            self._reporter.started()
        self.started()


def _run_all(spark: SparkSession, running: Sequence[_Running]) -> bool:
    with ThreadPoolExecutor(len(running)) as pool:
        try:
            runs = [pool.submit(started_sink.run, spark, running) for started_sink in running]
            done, _ = wait(runs, return_when=FIRST_EXCEPTION)
            for run in done:
                run.result()  # an unexpected error in one sink stops them all
            return all(run.result() for run in runs)
        finally:
            _stop(running)


def _stop(running: Sequence[_Running]) -> None:
    for started_sink in running:
        started_sink.supervisor.stop()


def _finish(running: Sequence[_Running]) -> None:
    for started_sink in running:
        if started_sink.sink.source.is_continuous:
            started_sink.supervisor.finish()
        else:
            started_sink.supervisor.stop()


def _print_line(stream: TextIO, line: str) -> None:
    stream.write(line + "\n")
    stream.flush()
