"""Runs the Kafka tables of an integrations file, each as a Spark micro-batch query of its own.

Run it with `sluicemq submit integrations`. It prints `INTEGRATING` once each has stored its start position or failed
its first attempt, and stops gracefully on SIGTERM. It never reads the secrets of bridges and webhooks.
"""

import argparse
import signal
import socket
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from pyspark import SparkConf, SparkContext
from pyspark.sql import SparkSession

from sinks.command_line import named_topics
from sinks.errors import SinkError
from sinks.integrations.integration import Integration
from sinks.integrations.positions import locked_folder
from sinks.integrations.query import SPARK_SETTINGS, Context
from sinks.running import SparkSettings, check_spark, explain_failure, job_session
from sluicemq.configuration.arguments import parse_configured
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.file import read_integrations
from sluicemq.configuration.integrations.kafka import FromKafka, ToKafka
from sluicemq.configuration.startup import configured_text
from sluicemq.contracts import state_record
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.kafka_io.arguments import add_kafka_options, parsed_kafka
from sluicemq.kafka_io.clients import new_best_effort_producer
from sluicemq.kafka_io.state_reporter import INTERVAL_SECONDS, StateReporter
from sluicemq.kafka_io.version_check import exiting_on_other_version
from sluicemq.telemetry.announcements import announce
from sluicemq.telemetry.background import exiting_on_failure
from sluicemq.telemetry.disk_reserve import FOLDER_VARIABLE, RESERVE_MIB, RESERVE_VARIABLE, DiskReserve
from sluicemq.telemetry.health import CachedCheck
from sluicemq.telemetry.integrations import IntegrationCollector
from sluicemq.telemetry.logs import configure_logs
from sluicemq.telemetry.registry import process_registry
from sluicemq.telemetry.server import serving
from sluicemq.telemetry.settings import TelemetrySettings, add_telemetry_options, parsed_telemetry

STARTED = "INTEGRATING"
_NAME = "sluicemq-integrations"
_WATCH_SECONDS = 0.5
_STOP_SECONDS = 6.0  # for the last batches; a thread that waits for a dead cluster is left behind
_FLUSH_SECONDS = 3.0


@dataclass(frozen=True)
class Settings:
    """The parsed command line."""

    file: Path
    worker: str
    context: Context
    telemetry: TelemetrySettings


def parse_arguments(arguments: Sequence[str] | None = None) -> Settings:
    """Parse the command line."""
    parser = argparse.ArgumentParser(
        prog="sinks.integrations.job", description="Copy messages between MQTT and your own Kafka topics."
    )
    parser.add_argument(
        "--file",
        type=Path,
        required=True,
        metavar="FILE",
        help="the integrations file; only its Kafka tables run",
    )
    parser.add_argument(
        "--checkpoint",
        required=True,
        metavar="FOLDER",
        help="a folder of the driver, for Spark's checkpoints",
    )
    parser.add_argument("--worker-id", metavar="ID", help="its name in the status (default: the host name)")
    add_kafka_options(parser)
    parser.add_argument("--topic-prefix", default=DEFAULT_PREFIX, help="prefix of SluiceMQ's Kafka topics")
    add_telemetry_options(parser)
    given = parse_configured(parser, arguments)
    if not given.checkpoint or ":/" in given.checkpoint:
        parser.error("--checkpoint must be the path of a folder on the driver, not a URL")
    context = Context(
        parsed_kafka(parser, given),
        named_topics(parser, given),
        Path(given.checkpoint).resolve(),
        _reserve(parser),
    )
    return Settings(
        given.file, given.worker_id or socket.gethostname(), context, parsed_telemetry(parser, given)
    )


def _reserve(parser: argparse.ArgumentParser) -> DiskReserve | None:
    folder = configured_text(FOLDER_VARIABLE)
    try:
        return (
            DiskReserve(Path(folder), int(configured_text(RESERVE_VARIABLE) or RESERVE_MIB))
            if folder
            else None
        )
    except (OSError, ValueError) as error:
        parser.error(f"check {FOLDER_VARIABLE} and {RESERVE_VARIABLE}: {error}")


@exiting_on_failure("job")
def main(arguments: Sequence[str] | None = None) -> int:
    """Run the job; returns its exit status."""
    settings = parse_arguments(arguments)
    configure_logs(settings.telemetry.log_format, settings.telemetry.log_level, part="integrations")
    try:
        file = read_integrations(settings.file)
        if not (file.to_kafka or file.from_kafka):
            raise ConfigurationError(f"{settings.file} has no table [to_kafka.NAME] or [from_kafka.NAME].")
        with locked_folder(settings.context.checkpoint):
            _serve(settings, {**file.to_kafka, **file.from_kafka})
    except ConfigurationError as error:
        sys.stderr.write(f"{error}\n")
        return 2
    except Exception as error:
        if not (cause := explain_failure(error)):
            raise
        sys.stderr.write(f"The job has stopped: {cause}\n")
        return 1
    return 0


def _serve(settings: Settings, tables: Mapping[str, ToKafka | FromKafka]) -> None:
    context = settings.context
    worker = settings.worker
    stopping = threading.Event()
    integrations = [Integration(name, table, context, stopping) for name, table in tables.items()]
    stats = [integration.stats for integration in integrations]
    registry = process_registry("integrations", worker=worker)
    registry.register(IntegrationCollector(stats))
    producer = new_best_effort_producer(context.kafka)
    reporter = StateReporter(
        _NAME,
        context.topics.states,
        lambda: producer,
        lambda: [state_record.encode(statistics.record(worker, INTERVAL_SECONDS)) for statistics in stats],
    )
    with ExitStack() as stack:
        stack.enter_context(exiting_on_other_version("job", context.kafka, context.topics))
        reporter.start()
        stack.callback(reporter.stop, _FLUSH_SECONDS)
        slots = _slot_settings(sum(table.tasks for table in tables.values()))
        spark = stack.enter_context(job_session(_NAME, SPARK_SETTINGS, slots))
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: stopping.set())
        checks = {statistics.name: statistics.check for statistics in stats}
        live = {"spark": CachedCheck(lambda: check_spark(spark))}
        stack.enter_context(serving(registry, settings.telemetry.listen, checks, live))
        _run(spark, integrations, stopping)
        for statistics in stats:  # after a crash they become unresponsive instead
            statistics.has_stopped = True


def _slot_settings(slots: int) -> SparkSettings:
    """A task keeps its slot while its target is down, so there must be one for each."""
    SparkContext._ensure_initialized()  # only the JVM knows what spark-submit was given
    if SparkConf().get("spark.master", "local").partition("[")[0] == "local":
        return {"spark.master": f"local[{slots}]"}
    per_executor = int(SparkConf().get("spark.executor.cores", "1"))
    return {"spark.cores.max": slots + -slots % per_executor}


def _run(spark: SparkSession, integrations: Sequence[Integration], stopping: threading.Event) -> None:
    threads = [
        threading.Thread(target=integration.run, args=[spark], daemon=True) for integration in integrations
    ]
    threads += [
        threading.Thread(target=integration.measure_backlog, daemon=True) for integration in integrations
    ]
    for thread in threads:
        thread.start()
    try:
        is_announced = False
        while not stopping.is_set():
            if failure := check_spark(spark):
                raise SinkError(failure.reason)
            if not is_announced and all(integration.has_begun.is_set() for integration in integrations):
                is_announced = True
                announce(
                    STARTED, {integration.stats.name: integration.stats.state for integration in integrations}
                )
            time.sleep(_WATCH_SECONDS)  # not `wait`, whose lock the signal handler needs
    except Exception:
        if not stopping.is_set():  # a signal to the process group also ends the JVM
            raise
    finally:
        stopping.set()
        deadline = time.monotonic() + _STOP_SECONDS
        for thread in threads:
            thread.join(max(0.0, deadline - time.monotonic()))


if __name__ == "__main__":
    sys.exit(main())
