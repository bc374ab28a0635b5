"""The rows by which a task reports that a hook has failed (sluicemq.contracts.hook_failure_record)."""

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import HEADERS_DDL
from sluicemq.contracts.route_table import KAFKA
from sluicemq.formats.message_table import ROUTES_DDL

KAFKA_ONLY = "\0\0"
"""Topic prefix of a row that goes only to a Kafka topic, so that no filter matches it and no hook sees it."""


def as_report(publish: Column, hook: str, error: Column, is_dropped: Column, kafka_topic: str) -> Column:
    """A struct with topic, value, headers, partition, offset and hits → the same struct, as its failure's report."""
    report = F.struct(
        F.lit(hook).alias("hook"),
        *(publish[name].alias(name) for name in ("topic", "partition", "offset")),
        error.alias("error"),
        is_dropped.alias("is_dropped"),
    )
    route = F.struct(F.lit(hook), F.lit(KAFKA), F.lit(kafka_topic))
    return (
        publish.withField("topic", F.lit(KAFKA_ONLY + hook))
        .withField("value", F.to_json(report).cast("binary"))
        .withField("headers", F.array().cast(HEADERS_DDL))
        .withField("hits", F.array(route).cast(ROUTES_DDL))
    )
