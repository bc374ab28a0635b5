"""The statistics sink: gateway counters from `tbmq.sys.historical.data` into SQL, as a Spark micro-batch query.

Run it with spark-submit or `python -m sinks.historical.job`; it needs the settings in spark-defaults.conf. It
prints `SINK STARTED` once the query runs, and stops gracefully on SIGTERM. Offsets are kept only in the database.
"""

import sys

from sinks.historical.rows import HistoricalFormat, historical_columns
from sinks.row_destination import RowJob
from sluicemq.contracts.state_record import STATISTICS_SINK

URL_VARIABLE = "SLUICEMQ_STATISTICS_STORE"
DEFAULT_INTERVAL_MS = 30_000
"""Gateways report only once a minute."""
DEFAULT_KEEP_DAYS = 90

_JOB = RowJob(
    name=STATISTICS_SINK,
    program="sinks.historical.job",
    description="Store gateway statistics in SQL.",
    table="statistics",
    variable=URL_VARIABLE,
    topic=lambda topics: topics.historical,
    format=HistoricalFormat,
    columns=historical_columns,
    interval_ms=DEFAULT_INTERVAL_MS,
    keep_days=DEFAULT_KEEP_DAYS,
    is_small=True,
)
parse_arguments, main = _JOB.parse_arguments, _JOB.main

if __name__ == "__main__":
    sys.exit(main())
