"""The archive sink: all messages of `tbmq.msg.all` by date and hour, as a Spark micro-batch query.

Run it with spark-submit or `python -m sinks.archive.job`; it needs the settings in spark-defaults.conf. It
prints `SINK STARTED` once the query runs, and stops gracefully on SIGTERM. Offsets are kept only in the archive.
"""

import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from pyspark.sql import SparkSession
from pyspark.sql.streaming.query import StreamingQuery

from sinks.archive.compaction import CompactionSettings
from sinks.archive.delta import DeltaArchive
from sinks.archive.destination import Archive, ArchiveDestination, ArchiveWriter
from sinks.archive.parquet import ParquetArchive
from sinks.command_line import AVAILABLE_NOW, add_archive_limits, check_positive, named_topics, sink_parser
from sinks.destination import Writer
from sinks.log import stream_log
from sinks.running import Sink, Source, SparkSettings, run_sink, start_triggered
from sinks.supervision import Supervisor
from sluicemq.configuration.arguments import parse_configured
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import ARCHIVE_SINK
from sluicemq.formats.archive import DELTA_SETTINGS, ArchiveFormat
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.arguments import parsed_kafka
from sluicemq.telemetry.settings import TelemetrySettings, parsed_telemetry

DEFAULT_INTERVAL_MS = 60_000
"""Long, since each batch writes a file per Kafka partition and delivery does not depend on the archive."""
OFFSETS_PER_BATCH = 2_000_000
"""Maximum batch size. Rows are streamed to files, so it does not affect memory."""
TIDY_SECONDS = {ArchiveFormat.PARQUET: 60, ArchiveFormat.DELTA: 600}
"""How often to look for hours to compact. Parquet reads one commit; Delta needs a Spark job."""

SPARK_SETTINGS: SparkSettings = {
    # A backlog interleaves rows of several hours; without this, each task would sort them first.
    "spark.sql.maxConcurrentOutputFileWriters": "24",
    # Each writer buffers a row group; several of the default 128 MiB would exhaust the heap.
    "spark.hadoop.parquet.block.size": str(32 << 20),
    # By default Parquet checks that size only every 100 to 10,000 rows, however large they are.
    "spark.hadoop.parquet.page.size.row.check.min": "1",
    "spark.hadoop.parquet.page.size.row.check.max": "4",
    # A writer keeps the lowest and the highest value of every row group until it closes the file.
    "spark.hadoop.parquet.column.statistics.enabled#value": "false",
    "spark.hadoop.parquet.column.statistics.enabled#headers.list.element.value": "false",
    # Compaction would otherwise decompress 4,096 rows at a time.
    "spark.sql.parquet.enableVectorizedReader": "false",
}


@dataclass(frozen=True)
class Settings:
    """The parsed command line."""

    kafka: Kafka
    archive: str
    topics: KafkaTopics
    trigger: str = "microbatch"
    interval_ms: int = DEFAULT_INTERVAL_MS
    format: ArchiveFormat = ArchiveFormat.PARQUET
    tidy_seconds: int = TIDY_SECONDS[ArchiveFormat.PARQUET]
    compaction: CompactionSettings = field(default_factory=CompactionSettings)
    telemetry: TelemetrySettings = field(default_factory=TelemetrySettings)
    filters: tuple[str, ...] = ()
    """The MQTT filters of the messages to archive; empty for all."""
    keep_days: int | None = None
    """None keeps messages forever."""


def parse_arguments(arguments: Sequence[str] | None = None) -> Settings:
    """Parse the command line."""
    parser = sink_parser("sinks.archive.job", "Archive all messages.", DEFAULT_INTERVAL_MS)
    default = CompactionSettings()
    parser.add_argument(
        "--archive", required=True, metavar="DIR", help="archive directory: a path or URI that Spark supports"
    )
    parser.add_argument(
        "--format", choices=list(ArchiveFormat), default=ArchiveFormat.PARQUET,
        help="Parquet files, or a Delta Lake table (requires the Delta jars)",
    )  # fmt: skip
    add_archive_limits(parser)
    parser.add_argument(
        "--file-mib", type=int, default=default.target_bytes >> 20, metavar="N",
        help="target size of compacted files",
    )  # fmt: skip
    parser.add_argument(
        "--settle-seconds", type=int, default=int(default.settle_seconds), metavar="N",
        help="delay between the end of an hour and its compaction",
    )  # fmt: skip
    parser.add_argument(
        "--grace-seconds", type=int, default=int(default.grace_seconds), metavar="N",
        help="how long replaced and expired files are kept for running readers; Delta uses its own setting",
    )  # fmt: skip
    parser.add_argument(
        "--tidy-seconds", type=int, metavar="N",
        help="how often to look for hours to compact or remove; default: "
        + ", ".join(f"{seconds} ({form})" for form, seconds in TIDY_SECONDS.items()),
    )  # fmt: skip
    given = parse_configured(parser, arguments, "archive")
    if given.tidy_seconds is None:
        given.tidy_seconds = TIDY_SECONDS[given.format]
    check_positive(parser, given, "interval_ms", "file_mib", "grace_seconds", "tidy_seconds")
    check_positive(parser, given, "settle_seconds", lowest=0)
    compaction = CompactionSettings(given.file_mib << 20, given.settle_seconds, given.grace_seconds)
    topics = named_topics(parser, given)
    return Settings(
        parsed_kafka(parser, given), given.archive, topics, given.trigger, given.interval_ms,
        ArchiveFormat(given.format), given.tidy_seconds, compaction, parsed_telemetry(parser, given),
        tuple(given.topic_filter or ()), given.keep_days,
    )  # fmt: skip


def start_query(spark: SparkSession, settings: Settings, writer: Writer, checkpoint: str) -> StreamingQuery:
    """Start a query from the archive's offsets."""
    if isinstance(writer, ArchiveWriter):
        writer.checkpoint = checkpoint
    records = stream_log(spark, settings.kafka, settings.topics.publishes, writer.known, OFFSETS_PER_BATCH)
    stream = records.writeStream.foreachBatch(writer)
    return start_triggered(stream, settings.trigger, settings.interval_ms, checkpoint)


def open_archive(spark: SparkSession, settings: Settings) -> Archive:
    """Open the archive in the configured format.

    Raises:
        DeltaMissingError: The format is Delta, but Spark lacks its jars.
    """
    made = DeltaArchive if settings.format == ArchiveFormat.DELTA else ParquetArchive
    return made(spark, settings.archive, settings.compaction)


def _open_destination(spark: SparkSession, settings: Settings) -> ArchiveDestination:
    archive = open_archive(spark, settings)
    return ArchiveDestination(archive, settings.topics.publishes, settings.filters, settings.keep_days)


def supervised(spark: SparkSession, settings: Settings, started: Callable[[], None]) -> Supervisor:
    """The supervisor of an archive."""
    return Supervisor(
        start=partial(start_query, spark, settings),
        start_last=partial(start_query, spark, replace(settings, trigger=AVAILABLE_NOW)),
        started=started,
        kafka=settings.kafka,
        topic=settings.topics.publishes,
        open=lambda: _open_destination(spark, settings),
        scratch=spark.conf.get("spark.local.dir", None),
        tidy_seconds=settings.tidy_seconds,
        tidies_at_start=settings.trigger == AVAILABLE_NOW and settings.keep_days is not None,
    )


def archive_sink(settings: Settings) -> Sink:
    """Define the archive sink."""
    needs = {**SPARK_SETTINGS, **DELTA_SETTINGS} if settings.format == ArchiveFormat.DELTA else SPARK_SETTINGS
    return Sink(
        ARCHIVE_SINK,
        needs,
        lambda spark, started: supervised(spark, settings, started),
        settings.interval_ms,
        Source(settings.kafka, settings.topics, settings.topics.publishes, settings.trigger),
    )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the archive; returns its exit status."""
    settings = parse_arguments(arguments)
    return run_sink(archive_sink(settings), settings.telemetry)


if __name__ == "__main__":
    sys.exit(main())
