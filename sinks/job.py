"""The session sink: stores the unacknowledged messages of `tbmq.msg.persisted`, as a Spark micro-batch query.

Run it with spark-submit or `python -m sinks.job`; it needs the settings in spark-defaults.conf. It prints
`SINK STARTED` once the query runs, and stops gracefully on SIGTERM. Offsets are kept only in the store.
"""

import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from pyspark.sql import SparkSession
from pyspark.sql.streaming.query import StreamingQuery

from sinks.command_line import AVAILABLE_NOW, check_positive, named_topics, sink_parser
from sinks.destination import Writer
from sinks.log import stream_log
from sinks.persisted.destination import PersistedDestination
from sinks.persisted.records import COLUMNS, FETCH_BYTES
from sinks.persisted.store import StoreSettings
from sinks.running import PYTHON_WORKERS, Sink, Source, run_sink, start_triggered
from sinks.store_agreement import StoreAgreement
from sinks.supervision import Supervisor
from sluicemq.configuration.arguments import parse_configured
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import SESSION_SINK
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.arguments import parsed_kafka
from sluicemq.stores import DEFAULT_LIMITS, Limits
from sluicemq.telemetry.settings import TelemetrySettings, parsed_telemetry

URL_VARIABLE = "SLUICEMQ_STORE"
DEFAULT_INTERVAL_MS = 5_000
"""Longer is cheaper: a message acknowledged within its batch is never stored, and each batch costs Spark a quarter
second of CPU. Delivery does not wait for the sink, but a coordinator must read the unstored log tail at each reconnect.
"""


@dataclass(frozen=True)
class Settings:
    """The parsed command line."""

    kafka: Kafka
    store: StoreSettings
    trigger: str = "microbatch"
    interval_ms: int = DEFAULT_INTERVAL_MS
    topics: KafkaTopics = field(default_factory=KafkaTopics)
    telemetry: TelemetrySettings = field(default_factory=TelemetrySettings)


def parse_arguments(arguments: Sequence[str] | None = None) -> Settings:
    """Parse the command line."""
    parser = sink_parser(
        "sinks.job", "Store the queued messages of persistent sessions.", DEFAULT_INTERVAL_MS
    )
    parser.add_argument(
        "--store",
        metavar="URL",
        help="redis://, rediss://, redis+sentinel://, redis+cluster://, sqlite:/// or postgresql+psycopg://; "
        "or set SLUICEMQ_STORE to keep passwords out of the process list",
    )
    parser.add_argument(
        "--limit",
        type=int,
        metavar="N",
        help="keep only a client's newest N messages; by default it gets all within their time to live",
    )
    parser.add_argument(
        "--ttl-seconds",
        type=int,
        default=DEFAULT_LIMITS.ttl_seconds,
        metavar="N",
        help="how long a message is kept",
    )
    given = parse_configured(parser, arguments, "sink")
    if not given.store:
        parser.error("no store configured: pass --store or set SLUICEMQ_STORE")
    check_positive(parser, given, "ttl_seconds", "interval_ms")
    if given.limit is not None:
        check_positive(parser, given, "limit")
    topics = named_topics(parser, given)
    store = StoreSettings(given.store, topics.prefix, Limits(given.limit, given.ttl_seconds))
    telemetry = parsed_telemetry(parser, given)
    return Settings(parsed_kafka(parser, given), store, given.trigger, given.interval_ms, topics, telemetry)


def start_query(spark: SparkSession, settings: Settings, writer: Writer, checkpoint: str) -> StreamingQuery:
    """Start a query from the store's positions."""
    topic = settings.topics.persisted
    records = stream_log(spark, settings.kafka, topic, writer.known, fetch_bytes=FETCH_BYTES)
    stream = records.select(*COLUMNS).writeStream.foreachBatch(writer)
    return start_triggered(stream, settings.trigger, settings.interval_ms, checkpoint)


def persisted_sink(settings: Settings) -> Sink:
    """Define the session sink."""

    def supervised(spark: SparkSession, started: Callable[[], None]) -> Supervisor:
        agreement = StoreAgreement(settings.store, settings.kafka, settings.topics)
        return Supervisor(
            start=partial(start_query, spark, settings),
            start_last=partial(start_query, spark, replace(settings, trigger=AVAILABLE_NOW)),
            started=started,
            kafka=settings.kafka,
            topic=settings.topics.persisted,
            open=lambda: PersistedDestination(
                settings.store, settings.kafka, settings.topics, lambda: agreement.sharing
            ),
            scratch=spark.conf.get("spark.local.dir", None),
            tidy_seconds=settings.store.limits.tidy_seconds,
            verify=agreement.verify,
        )

    source = Source(settings.kafka, settings.topics, settings.topics.persisted, settings.trigger)
    return Sink(
        SESSION_SINK, PYTHON_WORKERS, supervised, settings.interval_ms, source, settings.store.limits.messages
    )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the sink; returns its exit status."""
    settings = parse_arguments(arguments)
    return run_sink(persisted_sink(settings), settings.telemetry)


if __name__ == "__main__":
    sys.exit(main())
