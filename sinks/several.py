"""Runs several sinks in one Spark application, for `sluicemq up` and small deployments.

Run it with spark-submit or `python -m sinks.several`; it needs the settings in spark-defaults.conf. It prints
`SINK STARTED` once all queries run, and stops gracefully on SIGTERM. A failed sink is restarted after a minute while
the others continue; the process exits when all have failed. Each sink's own job has more options.
"""

import sys
from collections.abc import Sequence

from sinks import job as persisted
from sinks.archive import job as archive
from sinks.command_line import AVAILABLE_NOW, add_archive_limits, add_topic_filter, named_topics, sink_parser
from sinks.historical import job as historical
from sinks.messages import job as messages
from sinks.running import RETRY_SECONDS, Sink, run_sinks
from sinks.without_pandas import hide_pandas
from sluicemq.configuration.arguments import parse_configured
from sluicemq.contracts.cluster_settings import store_url
from sluicemq.formats.archive import ArchiveFormat
from sluicemq.kafka_io.arguments import parsed_kafka
from sluicemq.telemetry.settings import TelemetrySettings, parsed_telemetry

_URLS = {
    "store": (persisted.URL_VARIABLE, "session store URL"),
    "message_store": (messages.URL_VARIABLE, "message store URL"),
    "statistics_store": (historical.URL_VARIABLE, "statistics store URL"),
}


def parse_arguments(
    arguments: Sequence[str] | None = None,
) -> tuple[list[Sink], TelemetrySettings, float | None]:
    """Parse the command line into the sinks, their telemetry settings and the restart delay."""
    parser = sink_parser("sinks.several", "Run several sinks in one Spark application.")
    for name, (variable, what) in _URLS.items():
        parser.add_argument(
            f"--{name.replace('_', '-')}", metavar="URL",
            help=f"{what}; or set {variable} to keep passwords out of the process list",
        )  # fmt: skip
    parser.add_argument(
        "--archive", metavar="DIR", help="archive directory: a path or URI that Spark supports"
    )
    parser.add_argument(
        "--archive-format", choices=list(ArchiveFormat), default=ArchiveFormat.PARQUET,
        help="Parquet files, or a Delta Lake table (requires the Delta jars)",
    )  # fmt: skip
    add_archive_limits(parser, "archive-")
    add_topic_filter(parser, messages.FILTER_HELP, "message-store-")
    given = parse_configured(parser, arguments, "sinks")
    named_topics(parser, given)
    telemetry = parsed_telemetry(parser, given)
    kafka = parsed_kafka(parser, given)
    shared = ["--kafka", kafka.bootstrap, "--trigger", given.trigger, "--topic-prefix", given.topic_prefix]
    if given.kafka_config:
        shared += ["--kafka-config", given.kafka_config]
    sinks = []
    if store_url(given.store):
        sinks.append(persisted.persisted_sink(persisted.parse_arguments([*shared, "--store", given.store])))
    if given.archive:
        location = ["--archive", given.archive, "--format", given.archive_format]
        limits = [f"--topic-filter={filter}" for filter in given.archive_topic_filter or ()]
        if given.archive_keep_days:
            limits.append(f"--keep-days={given.archive_keep_days}")
        sinks.append(archive.archive_sink(archive.parse_arguments([*shared, *location, *limits])))
    if given.message_store:
        filters = [f"--topic-filter={filter}" for filter in given.message_store_topic_filter or ()]
        sinks.append(messages.parse_arguments([*shared, "--database", given.message_store, *filters]).sink())
    if given.statistics_store:
        sinks.append(historical.parse_arguments([*shared, "--database", given.statistics_store]).sink())
    if not sinks:
        parser.error("no sink configured: pass --store, --archive, --message-store or --statistics-store")
    return sinks, telemetry, None if given.trigger == AVAILABLE_NOW else RETRY_SECONDS


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the sinks; returns the exit status."""
    return run_sinks("sluicemq-sinks", *parse_arguments(arguments))


if __name__ == "__main__":
    hide_pandas()
    sys.exit(main())
