"""The router's entry point and composition root.

Run it with spark-submit, or as `python -m routing.job`; spark-defaults.conf has the settings that it needs. It reads
`tbmq.msg.all`, joins each message against the subscription table and writes routed records. No single bad record or
target topic stops it. One router is active and any others stand by; SIGTERM hands over and exits.
"""

import argparse
import contextlib
import logging
import signal
import sys
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TextIO

from py4j.java_gateway import java_import  # type: ignore[import-untyped]
from pyspark import SparkFiles
from pyspark.sql import DataFrame, SparkSession

from routing.access import check_router_access
from routing.errors import HooksError
from routing.hooks.configuration import HooksConfiguration
from routing.hooks.failure_log import FailureLog
from routing.hooks.hooks import Hooks
from routing.hooks.trials import HookTrials
from routing.old_markers import drop_old_markers
from routing.pipeline import route
from routing.records import stream_publishes, write_records
from routing.report_log import ReportLog
from routing.shared_array import is_local
from routing.size_guard import size_limits
from routing.skipping import SkippedOffsets
from routing.supervision.election import Election
from routing.supervision.heartbeats import Heartbeats
from routing.supervision.hook_versions import HookVersions
from routing.supervision.hooks_file import HooksFile, error_of
from routing.supervision.jvm import Jvm
from routing.supervision.observed import observed
from routing.supervision.overlap import PreparedQuery
from routing.supervision.planning import QueryPlan
from routing.supervision.requirements import Requirements
from routing.supervision.router_log import RouterLog
from routing.supervision.router_stats import RouterStats
from routing.supervision.supervisor import Supervisor
from routing.supervision.survey import read_table
from sluicemq.configuration.arguments import parse_configured
from sluicemq.contracts.kafka_topics import KafkaTopics, validate_node
from sluicemq.contracts.sizing import routes_in_broadcast
from sluicemq.formats.errors import ContractError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.formats.topics import Shape
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.arguments import add_kafka_options, parsed_kafka
from sluicemq.kafka_io.version_check import check_version
from sluicemq.router_steps.drops import Keep, reported_to, uncounted
from sluicemq.router_steps.routed import ReroutedRange
from sluicemq.routes.connection_options import connection_options
from sluicemq.routes.datasource import SHAPES_SEPARATOR, MqttRoutes, default_snapshot_dir
from sluicemq.routes.errors import RouteTableError, RoutingError
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.sources import register_sources
from sluicemq.telemetry.background import exiting_on_failure
from sluicemq.telemetry.jvm_signals import JVM_ERRORS, forwarding_sigterm
from sluicemq.telemetry.logs import configure_logs
from sluicemq.telemetry.settings import TelemetrySettings, add_telemetry_options, parsed_telemetry
from sluicemq.telemetry.spark_job import JVM_GONE, REPORT_FATAL_ERRORS, log_spark_errors

STARTED = "ROUTER STARTED"
"""Printed once on standard output, when the router routes or is ready to take over."""
ACTIVE, STANDING_BY = "ROUTER ACTIVE", "ROUTER STANDBY"
"""Printed whenever it has assumed one of the roles."""

SHORTEST_BATCH_SECONDS = 5
"""Spark's own limit for a real-time batch."""

ENDLESS_BATCH_SECONDS = 10 * 365 * 86_400
"""With seamless rollovers, markers prove the progress, so Spark need not pause to commit it."""
BACKLOG_BATCH_SECONDS = 300
"""In a backlog, markers are answered late. Spark's commits then limit what a crash repeats."""

_SPARK_SETTINGS: dict[str, str | int | float | bool | None] = {
    **REPORT_FATAL_ERRORS,
    # No query reuses another's consumers. By default those of the last five minutes' generations stay connected.
    "spark.kafka.consumer.cache.timeout": "5s",
    "spark.kafka.consumer.cache.evictorThreadRunInterval": "5s",
    # Otherwise each query has its own class loader, and Spark and the JIT compile the same code for each generation.
    "spark.sql.artifact.isolation.enabled": False,
    # The default starts `readlink` sixteen times for a query. A checkpoint is local, and has a single writer.
    "spark.sql.streaming.checkpointFileManagerClass": (
        "org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager"
    ),
    # One task, not one for each slot, hands over a small route table.
    "spark.sql.leafNodeDefaultParallelism": 1,
    # Lets a query use the code that `rehearse` has compiled, although its stages have other numbers.
    "spark.sql.codegen.useIdInClassName": False,
}


@dataclass(frozen=True)
class Settings:
    """The parsed command line."""

    kafka: Kafka
    trigger: str
    batch_seconds: int
    topics: KafkaTopics
    snapshot_dir: Path
    rollover: str = "seamless"
    hooks_file: Path | None = None
    telemetry: TelemetrySettings = field(default_factory=TelemetrySettings)
    watches_disk: bool = field(default=True, kw_only=True)
    router_id: str | None = None

    @property
    def rollover_seconds(self) -> float | None:
        """The interval between rollovers while routes change; None without seamless rollovers."""
        return self.batch_seconds if (self.trigger, self.rollover) == ("realtime", "seamless") else None

    @property
    def real_time_queries(self) -> int:
        """How many run at once."""
        if self.trigger != "realtime":
            return 0
        return 1 if self.rollover_seconds is None else 2

    @property
    def real_time_seconds(self) -> int:
        """The batch duration of Spark's real-time trigger, for a query that starts without a backlog."""
        return self.batch_seconds if self.rollover_seconds is None else ENDLESS_BATCH_SECONDS


def parse_arguments(arguments: Sequence[str] | None = None) -> Settings:
    """Read the command line."""
    parser = argparse.ArgumentParser(prog="routing.job", description="Route MQTT messages to gateways.")
    add_kafka_options(parser)
    parser.add_argument(
        "--router-id",
        metavar="NAME",
        help="this router's name in status reports (default: host name and process id)",
    )
    parser.add_argument(
        "--trigger",
        choices=("realtime", "microbatch", "available-now"),
        default="realtime",
        help="realtime: lowest latency; microbatch: a fallback; available-now: route the backlog and exit",
    )
    parser.add_argument(
        "--batch-seconds",
        type=int,
        default=60,
        metavar="N",
        help="how often a changed route table is reloaded, and how much is replayed after a crash",
    )
    parser.add_argument("--topic-prefix", default=DEFAULT_PREFIX, help="prefix of all Kafka topics")
    parser.add_argument(
        "--snapshot-dir",
        type=Path,
        default=default_snapshot_dir(),
        metavar="DIR",
        help="local directory for snapshots of the subscription table",
    )
    parser.add_argument(
        "--no-disk-forecast",
        dest="watches_disk",
        action="store_false",
        help="do not watch Kafka's disks, for brokers that keep their data elsewhere, such as AutoMQ",
    )
    parser.add_argument(
        "--rollover",
        choices=("seamless", "pause"),
        default="seamless",
        help="between real-time batches: overlap them, which needs two task slots per partition and memory for two "
        "tables, or pause for up to a second",
    )
    parser.add_argument(
        "--hooks",
        type=Path,
        metavar="FILE",
        help="a TOML file of transformations and rules; reloaded when edited",
    )
    add_telemetry_options(parser)
    given = parse_configured(parser, arguments, "router")
    if given.batch_seconds < SHORTEST_BATCH_SECONDS:
        parser.error(f"--batch-seconds must be at least {SHORTEST_BATCH_SECONDS}")
    try:
        topics = KafkaTopics(given.topic_prefix)
        if given.router_id:
            validate_node(given.router_id)
    except ContractError as error:
        parser.error(str(error))
    return Settings(
        kafka=parsed_kafka(parser, given),
        trigger=given.trigger,
        batch_seconds=given.batch_seconds,
        topics=topics,
        snapshot_dir=given.snapshot_dir,
        rollover=given.rollover,
        hooks_file=given.hooks,
        telemetry=parsed_telemetry(parser, given),
        router_id=given.router_id,
        watches_disk=given.watches_disk,
    )


def watch_hooks(
    spark: SparkSession, settings: Settings, failures: FailureLog | None = None
) -> HooksFile | None:
    """Load and validate the hooks, if any; follow edits of the file, and report to `failures`. Raises `HooksError`."""
    validate = partial(_validate, spark, settings)
    return HooksFile(settings.hooks_file, validate, failures) if settings.hooks_file else None


def hook_versions(
    spark: SparkSession, settings: Settings, may_store: Callable[[], bool] = lambda: True
) -> HookVersions:
    """A router without hooks needs them too: its predecessor or its successor may have some."""
    validate = partial(_validate, spark, settings)
    return HookVersions(RouterLog(settings.kafka, settings.topics), partial(error_of, validate), may_store)


def _validate(spark: SparkSession, settings: Settings, configuration: HooksConfiguration) -> None:
    if any(lookup.format == MqttRoutes.name() for lookup in configuration.lookups):
        register_sources(spark)  # only on demand, because it starts Python processes
    hooks = Hooks(configuration)
    hooks.validate(spark, settings.topics)
    if hooks.kafka_topics and settings.rollover_seconds is not None:
        # Markers cover only the broker's own Kafka topics (drain_barrier.py).
        raise HooksError(
            f"{settings.hooks_file}: a rule writes to a Kafka topic of your own; start the router with"
            " --rollover pause"
        )


def hooks_for(plan: QueryPlan, file: HooksFile | None, versions: HookVersions) -> Hooks | None:
    """The hooks of a query that is about to start. Without a file, the log may still have earlier hooks' records."""
    if file is not None:
        return file.for_plan(plan, versions)
    hooks = versions.for_plan(plan, HooksConfiguration())
    return hooks if plan.has_hooked_topic else None


def prepare_query(
    spark: SparkSession,
    settings: Settings,
    plan: QueryPlan,
    hooks: Hooks | None = None,
    keep: Keep = uncounted,
) -> PreparedQuery:
    """Build a generation's query, without starting it."""
    generation = plan.generation
    publishes = stream_publishes(
        spark,
        settings.kafka,
        settings.topics,
        bounded=settings.trigger != "realtime",
        offsets=generation.starts,
    )
    skipped = None
    if is_local(spark) and settings.rollover_seconds is not None and plan.source_ends:
        skipped = SkippedOffsets(spark, len(plan.source_ends))
        publishes = skipped.drop_skipped(publishes)
    missing = plan.lost_targets(settings.topics)
    hooks_topics = hooks.kafka_topics | {settings.topics.hooked} if hooks else ()
    records = route(
        publishes=drop_old_markers(publishes, plan.source_ends or {}),
        routes=_read_routes(spark, settings, plan, missing),
        shapes=sorted(plan.shapes, key=lambda shape: shape.text),
        topics=settings.topics,
        generation=generation.number,
        quarantine=plan.skipped,
        exact_guard=plan.exact_guard,
        hooks=hooks,
        backlog=ReroutedRange(generation.resumed, generation.offsets or {}) if generation.resumed else None,
        limits=size_limits(settings.kafka, settings.topics, hooks_topics, plan.exact_guard),
        fences_from=plan.source_ends,
        missing=missing,
        keep=keep,
    )
    checkpoint = plan.checkpoint or Path(SparkFiles.getRootDirectory(), str(generation.number))
    # A URI, because the cluster's default file system may not be the local one.
    writer = write_records(records, settings.kafka, checkpoint.absolute().as_uri(), plan.block_seconds)
    writer = writer.option("kafka.client.id", plan.producer_id)
    match settings.trigger:
        case "realtime":
            seconds = settings.real_time_seconds
            if plan.has_backlog and settings.rollover_seconds is not None:
                seconds = BACKLOG_BATCH_SECONDS
            writer = writer.trigger(realTime=f"{seconds} seconds")  # type: ignore[call-overload]
        case "microbatch":
            writer = writer.trigger(processingTime="0 seconds")
        case _:
            writer = writer.trigger(availableNow=True)
    return PreparedQuery(writer.start, skipped.advance if skipped else None)


def rehearse(spark: SparkSession, settings: Settings, plan: QueryPlan) -> None:
    """Load the table on a standby. With a small one, also build and compile the plan for its shapes, on no records.

    The table itself cannot be kept for a takeover: a query must read it after `source_ends`, or it could miss a fence.
    """
    rows = _read_routes(spark, settings, plan)
    if plan.has_small_table:
        schema = stream_publishes(spark, settings.kafka, settings.topics, bounded=False).schema
        # An RDD, because the optimizer would remove a plan whose input it knows to be empty. With a partition,
        # because tasks compile their own copy of the code.
        nothing = spark.createDataFrame(spark.sparkContext.emptyRDD(), schema).coalesce(1)
        rows = route(
            nothing, rows, list(plan.shapes), settings.topics, plan.generation.number, fences_from={}
        )
    rows.write.format("noop").mode("append").save()


def _read_routes(
    spark: SparkSession, settings: Settings, plan: QueryPlan, skipped: Collection[str] = ()
) -> DataFrame:
    has_one_batch = settings.rollover_seconds is not None and not plan.has_backlog
    if has_one_batch and plan.has_small_table:
        table = read_table(
            settings.kafka, settings.topics, settings.snapshot_dir, plan.shapes, skipped, plan.sharing
        )
        return spark.createDataFrame(table)
    register_sources(spark)
    return (
        spark.read.format(MqttRoutes.name())
        .options(**connection_options(settings.kafka))
        .option("check_access", "false")
        .option("topic_prefix", settings.topics.prefix)
        .option("snapshot_dir", str(settings.snapshot_dir))
        .option("shapes", join_shapes(plan.shapes))
        .option("skipped", " ".join(skipped))
        .option("lists", plan.sharing.text)
        .load()
    )


def _keep(plan: QueryPlan, settings: Settings, drop_log: ReportLog) -> Keep:
    """Only a plan that can drop a record needs the topic for reports."""
    drop_log.error = None
    can_drop = plan.exact_guard or plan.lost_targets(settings.topics)
    return reported_to(topic) if can_drop and (topic := drop_log.prepare()) else uncounted


def _supervisor(
    spark: SparkSession, jvm: Jvm, settings: Settings, hooks: HooksFile | None
) -> tuple[Supervisor, HookVersions]:
    def role_changed(is_active: bool) -> None:
        _write_line(sys.stdout, ACTIVE if is_active else STANDING_BY)
        if is_active:
            versions.store()  # its query may have started while another router was active
        else:
            versions.forget()

    def is_alive() -> bool:
        if not jvm.is_alive():
            supervisor.stop()  # an idle standby would not notice
        return not jvm.is_gone

    drop_log = ReportLog(settings.kafka, settings.topics.of_drops())
    is_contested = settings.trigger != "available-now"
    election = Election(is_contested=is_contested)
    heartbeats = Heartbeats(settings.kafka, settings.topics.router, election, is_alive)
    versions = hook_versions(spark, settings, lambda: not election.is_lost)
    source = RouteLog(settings.kafka, settings.topics.publishes)
    supervisor = Supervisor(
        prepare=lambda plan: prepare_query(
            spark, settings, plan, hooks_for(plan, hooks, versions), _keep(plan, settings, drop_log)
        ),
        started=lambda: _write_line(sys.stdout, STARTED),
        kafka=settings.kafka,
        topics=settings.topics,
        snapshot_dir=settings.snapshot_dir,
        rollover_seconds=settings.rollover_seconds,
        scratch=Path(SparkFiles.getRootDirectory()),  # in spark.local.dir; Spark removes it
        election=election,
        heartbeats=heartbeats.running if is_contested else contextlib.nullcontext,
        role_changed=role_changed,
        keep_warm=lambda plan: rehearse(spark, settings, plan),
        hooks=hooks,
        drop_log=drop_log,
        check_version=lambda: check_version(settings.kafka, settings.topics),
        stats=RouterStats(heap_mib=jvm.heap_mib(), most_routes=routes_in_broadcast(jvm.broadcast_bytes())),
        check_spark=Requirements(jvm, source.topic, source.partitions, settings.real_time_queries).check,
    )
    return supervisor, versions


def join_shapes(shapes: frozenset[Shape]) -> str:
    """Shapes as the option of `mqtt_routes`."""
    return SHAPES_SEPARATOR.join(sorted(shape.text for shape in shapes))


@exiting_on_failure("router")
def main(arguments: Sequence[str] | None = None) -> int:
    """Run the router until it is stopped or, with available-now, has routed the backlog.

    Returns:
        0, or 1 after printing the error on standard error.
    """
    settings = parse_arguments(arguments)
    configure_logs(settings.telemetry.log_format, settings.telemetry.log_level, part="router")
    logging.getLogger("py4j").setLevel(logging.ERROR)
    try:
        check_router_access(settings.kafka, settings.topics)
    except KafkaIOError as error:
        _write_line(sys.stderr, f"The router has not started: {error}")
        return 1
    spark = SparkSession.builder.appName("sluicemq-router").config(map=_SPARK_SETTINGS).getOrCreate()
    # Each `select` looks this class up by its short name, which otherwise searches all jars a dozen times.
    java_import(spark._jvm, "org.apache.spark.api.python.PythonUtils")
    log_spark_errors(spark)
    try:
        hooks = watch_hooks(spark, settings, FailureLog(settings.kafka, settings.topics))
    except HooksError as error:
        _write_line(sys.stderr, f"The router has not started: {error}")
        spark.stop()
        return 1
    if hooks is not None:
        hooks.trials = HookTrials(spark, settings.kafka, settings.topics, lambda: hooks.configuration)
    jvm = Jvm(spark)
    supervisor, versions = _supervisor(spark, jvm, settings, hooks)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: supervisor.stop())
    try:
        with (
            forwarding_sigterm(spark, supervisor.stop),
            observed(
                supervisor,
                jvm,
                settings.trigger,
                settings.telemetry.listen,
                settings.router_id,
                watches_disk=settings.watches_disk,
            ),
        ):
            supervisor.run()
            if jvm.is_gone:
                supervisor.stats.process_failed(JVM_GONE)
                raise ConnectionError
        if not supervisor.election.has_successor:  # what is published from now on needs only the next hooks
            with contextlib.suppress(RouteTableError):
                versions.store(RouteLog(settings.kafka, settings.topics.publishes).ends())
    except (RoutingError, KafkaIOError) as error:
        _write_line(sys.stderr, f"The router has stopped: {error}")
        return 1
    except JVM_ERRORS:
        _write_line(sys.stderr, f"The router has stopped: {JVM_GONE}")
        return 1
    except OSError as error:
        if not error.filename:
            raise
        _write_line(
            sys.stderr, f"The router has not started: cannot listen on {error.filename}: {error.strerror}"
        )
        return 1
    finally:
        with contextlib.suppress(*JVM_ERRORS):
            spark.stop()
    return 0


def _write_line(stream: TextIO, line: str) -> None:
    stream.write(line + "\n")
    stream.flush()


if __name__ == "__main__":
    sys.exit(main())
