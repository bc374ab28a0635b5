"""Shared code of the sinks that append a Kafka topic to an SQL store.

They differ only in their topic, columns and `RowFormat`.
"""

import functools
import logging
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import override

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.streaming.query import StreamingQuery

from sinks.appending import AppendTask, RowFormat, append_partitions
from sinks.batches import BatchWriter, Work, run_in_driver, run_on_workers
from sinks.command_line import AVAILABLE_NOW, add_topic_filter, check_positive, named_topics, sink_parser
from sinks.destination import Destination, Writer
from sinks.log import OFFSETS_PER_BATCH, stream_log
from sinks.progress import Progress
from sinks.running import PYTHON_WORKERS, Sink, Source, run_sink, start_triggered
from sinks.supervision import Supervisor
from sluicemq.configuration.arguments import parse_configured
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.arguments import parsed_kafka
from sluicemq.telemetry.settings import TelemetrySettings, parsed_telemetry

_DAY_SECONDS = 86_400
_OFFSETS_IN_DRIVER = 10_000  # per batch; about 20 MB of gateway reports

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class RowSink:
    """The definition of an SQL sink."""

    name: str
    kafka: Kafka
    topic: str
    format: RowFormat
    columns: Callable[[DataFrame], DataFrame]
    """Kafka source records → the input of `format`. Must keep `partition`, `offset` and every row."""
    keep_days: int
    trigger: str = "microbatch"
    interval_ms: int = 5_000
    telemetry: TelemetrySettings = field(default_factory=TelemetrySettings)
    topics: KafkaTopics = field(default_factory=KafkaTopics)
    is_small: bool = False
    """Whether its records are few and small. The driver then writes them, and no Python worker has to be kept."""

    def sink(self) -> Sink:
        """Build the runnable sink."""
        source = Source(self.kafka, self.topics, self.topic, self.trigger)
        return Sink(self.name, PYTHON_WORKERS, self.supervised, self.interval_ms, source)

    def supervised(self, spark: SparkSession, started: Callable[[], None]) -> Supervisor:
        """Create the sink's supervisor."""
        return Supervisor(
            start=functools.partial(self._start, spark, self.trigger),
            start_last=functools.partial(self._start, spark, AVAILABLE_NOW),
            started=started,
            kafka=self.kafka,
            topic=self.topic,
            open=lambda: RowDestination(self.format, self.keep_days, in_driver=self.is_small),
            scratch=spark.conf.get("spark.local.dir", None),
        )

    def _start(self, spark: SparkSession, trigger: str, writer: Writer, checkpoint: str) -> StreamingQuery:
        limit = _OFFSETS_IN_DRIVER if self.is_small else OFFSETS_PER_BATCH
        records = self.columns(stream_log(spark, self.kafka, self.topic, writer.known, limit))
        stream = records.writeStream.foreachBatch(writer)
        return start_triggered(stream, trigger, self.interval_ms, checkpoint)


class RowDestination(Destination):
    """Implements `sinks.destination.Destination`."""

    remedy = "use a separate database for each Kafka cluster"

    def __init__(self, format: RowFormat, keep_days: int, *, in_driver: bool = False) -> None:
        """Open the store, with a retention of `keep_days`.

        Raises:
            StoreUrlError: The URL is invalid or unsupported.
            StoreUnavailableError: The store is unavailable.
        """
        self._format = format
        self._store = format.open()
        self._keep_days = keep_days
        self._in_driver = in_driver

    @override
    def positions(self, partitions: Iterable[int]) -> dict[int, int | None]:
        return self._store.positions(partitions)

    @override
    def writer(
        self, positions: Mapping[int, int | None], progress: Progress, stopping: threading.Event
    ) -> BatchWriter:
        run = run_in_driver if self._in_driver else run_on_workers
        return BatchWriter(
            lambda: self._store.positions([0]), self._work, dict(positions), progress, stopping, run=run
        )

    @override
    def problem(self) -> str | None:
        return self._store.misconfiguration()

    def tidy(self, now: float) -> None:
        """Delete rows past their retention."""
        before_at = max(0, now - self._keep_days * _DAY_SECONDS)
        if dropped := self._store.expire(int(before_at * 1_000)):
            before = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(before_at))
            _log.info("Deleted %d rows from before %s (--keep-days %d)", dropped, before, self._keep_days)

    @override
    def close(self) -> None:
        self._store.close()

    def _work(self, known: dict[int, int | None]) -> Work:
        task = AppendTask(self._format, known, self._store if self._in_driver else None)
        return functools.partial(append_partitions, task=task)


@dataclass(frozen=True)
class RowJob:
    """The command line of an SQL sink."""

    name: str
    program: str
    description: str
    table: str
    """Its table in the configuration file."""
    variable: str
    """The environment variable for the database URL."""
    topic: Callable[[KafkaTopics], str]
    format: Callable[[str], RowFormat]
    """Given the database URL."""
    columns: Callable[..., DataFrame]
    """As in `RowSink`. With `filter_help`, it also takes `filters`."""
    interval_ms: int
    keep_days: int
    is_small: bool = False
    filter_help: str | None = None
    """The help of `--topic-filter`; None omits that option."""

    def parse_arguments(self, arguments: Sequence[str] | None = None) -> RowSink:
        """Parse the command line."""
        parser = sink_parser(self.program, self.description, self.interval_ms)
        parser.add_argument(
            "--database",
            metavar="URL",
            help=f"an SQLAlchemy URL, such as postgresql://USER:PASSWORD@HOST/DATABASE; or set {self.variable} "
            "to keep passwords out of the process list",
        )
        parser.add_argument(
            "--keep-days",
            type=int,
            default=self.keep_days,
            metavar="N",
            help="days after which rows are deleted",
        )
        if self.filter_help:
            add_topic_filter(parser, self.filter_help)
        given = parse_configured(parser, arguments, self.table, {"database": self.variable})
        if not given.database:
            parser.error(f"no database configured: pass --database or set {self.variable}")
        check_positive(parser, given, "interval_ms", "keep_days")
        kafka = parsed_kafka(parser, given)
        topics = named_topics(parser, given)
        columns = self.columns
        if self.filter_help:
            columns = functools.partial(columns, filters=tuple(given.topic_filter or ()))
        return RowSink(
            self.name,
            kafka,
            self.topic(topics),
            self.format(given.database),
            columns,
            given.keep_days,
            given.trigger,
            given.interval_ms,
            parsed_telemetry(parser, given),
            topics,
            self.is_small,
        )

    def main(self, arguments: Sequence[str] | None = None) -> int:
        """Run the sink; returns its exit status."""
        sink = self.parse_arguments(arguments)
        return run_sink(sink.sink(), sink.telemetry)
