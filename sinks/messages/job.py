"""The message sink: QoS 1 and 2 messages of `tbmq.msg.all` into SQL, as a Spark micro-batch query.

Run it with spark-submit or `python -m sinks.messages.job`; it needs the settings in spark-defaults.conf. It
prints `SINK STARTED` once the query runs, and stops gracefully on SIGTERM. Offsets are kept only in the database.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from contracts.state_record import MESSAGE_SINK
from sinks.messages.rows import MessageFormat, message_columns
from sinks.row_destination import RowSink, parse_row_sink
from sinks.running import run_sink

URL_VARIABLE = "SLUICEMQ_MESSAGE_STORE"
DEFAULT_INTERVAL_MS = 5_000
"""Each batch costs Spark half a second of CPU, however small it is."""
DEFAULT_KEEP_DAYS = 30


def parse_arguments(arguments: Sequence[str] | None = None) -> RowSink:
    """Parse the command line."""
    given = parse_row_sink(
        "sinks.messages.job", "Store acknowledged QoS 1 and 2 messages in SQL.",
        "messages", URL_VARIABLE, DEFAULT_INTERVAL_MS, DEFAULT_KEEP_DAYS, arguments,
    )  # fmt: skip
    return RowSink(
        MESSAGE_SINK,
        given.kafka,
        given.topics.publishes,
        MessageFormat(given.database),
        message_columns,
        given.keep_days,
        given.trigger,
        given.interval_ms,
        given.telemetry,
        given.topics,
    )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the sink; returns its exit status."""
    sink = parse_arguments(arguments)
    return run_sink(sink.sink(), sink.telemetry)


if __name__ == "__main__":
    sys.exit(main())
