"""The message sink: QoS 1 and 2 messages of `tbmq.msg.all` into SQL, as a Spark micro-batch query.

Run it with spark-submit or `python -m sinks.messages.job`; it needs the settings in spark-defaults.conf. It
prints `SINK STARTED` once the query runs, and stops gracefully on SIGTERM. Offsets are kept only in the database.
"""

import sys

from sinks.messages.rows import MessageFormat, message_columns
from sinks.row_destination import RowJob
from sluicemq.contracts.state_record import MESSAGE_SINK

URL_VARIABLE = "SLUICEMQ_MESSAGE_STORE"
DEFAULT_INTERVAL_MS = 5_000
"""Each batch costs Spark half a second of CPU, however small it is."""
DEFAULT_KEEP_DAYS = 30
FILTER_HELP = "store only messages that match an MQTT filter; repeatable; default: all except $SYS"

_JOB = RowJob(
    name=MESSAGE_SINK,
    program="sinks.messages.job",
    description="Store acknowledged QoS 1 and 2 messages in SQL.",
    table="messages",
    variable=URL_VARIABLE,
    topic=lambda topics: topics.publishes,
    format=MessageFormat,
    columns=message_columns,
    interval_ms=DEFAULT_INTERVAL_MS,
    keep_days=DEFAULT_KEEP_DAYS,
    filter_help=FILTER_HELP,
)
parse_arguments, main = _JOB.parse_arguments, _JOB.main

if __name__ == "__main__":
    sys.exit(main())
