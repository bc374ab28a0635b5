"""The transforms of both directions. No record may fail them.

Each takes the columns of Spark's Kafka source, and gives key, value, headers, `problem` and `diverted`. The last two
are null for a deliverable record. Otherwise they are the reason, which quotes no data, and the record to keep instead.
"""

from collections.abc import Callable
from typing import NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.diverting import diverted_record, record_size
from sluicemq.columns.filters import NamedFilter
from sluicemq.columns.header_values import header_value
from sluicemq.columns.headers import header, known_headers
from sluicemq.columns.messages import read_messages
from sluicemq.columns.published import COLUMNS
from sluicemq.columns.publishing import PROBLEM, check_messages, message_headers
from sluicemq.columns.validity import is_utf8, stays_within_level
from sluicemq.configuration.integrations.kafka import FromKafka, ToKafka
from sluicemq.contracts.integration_session import client_id
from sluicemq.formats import headers as h
from sluicemq.formats.patterns import Template

RECORD = ("key", "value", "headers")
DIVERTED = "diverted"
_ID_PROPERTY = "kafka-id"
_LEVEL_RULE = "is not one topic level: it must be UTF-8 text without /, +, #, U+0000 or a leading $"


class Limits(NamedTuple):
    """The largest sizes in bytes."""

    delivered: int
    diverted: int


def encode_for_kafka(records: DataFrame, name: str, table: ToKafka, limits: Limits) -> DataFrame:
    """Records of `tbmq.msg.all` → those of the user's topic, one for each matching message."""
    filter = NamedFilter(table.filter.filter, table.filter.names)
    topic = F.col("topic")

    def value_of(field: str) -> Column:
        if field in filter.names:
            return filter.level(topic, field)
        kind, _, wanted = field.partition(".")
        return (
            header_value(F.col("headers"), h.USER_PROPERTY + wanted).cast("string") if wanted else F.col(kind)
        )

    origin = F.array(
        header(h.ID, _id()),
        header("topic", topic),
        header(h.CLIENT_ID, F.col("client_id")),
        header(h.PUBLISHED_AT, F.unix_millis(F.coalesce("published_at", "timestamp")).cast("string")),
    )
    messages = (
        read_messages(records).where(filter.matches(topic)).withColumn("retain", F.col("retain").cast("int"))
    )
    rows = messages.withColumn("headers", F.concat(origin, message_headers(list(COLUMNS)))).withColumns(
        {"key": _render(table.key, value_of) if table.key else topic, "value": F.col("payload")}
    )
    problem = F.when(F.col("key").isNull(), "a user property of the key is missing").when(
        record_size(*map(F.col, RECORD)) > limits.delivered,
        f"it exceeds the topic's limit of {limits.delivered} bytes",
    )
    return _add_diverted(rows.withColumn(PROBLEM, problem), F.struct(*RECORD), name, limits)


def encode_for_inbox(records: DataFrame, name: str, table: FromKafka, limits: Limits) -> DataFrame:
    """Records of the user's topic → those of `tbmq.msg.inbox`, one for each."""
    # The file's check cannot see a loop through another file, or through a second address of the cluster.
    refusal = F.when(
        _record_field(f"header.{h.CLIENT_ID}") == client_id(name),
        "it loops: this integration has published it",
    )
    for field in sorted(table.mqtt_topic.names):
        text = _record_field(field)
        refusal = refusal.when(text.isNull() | (text == ""), f"{{{field}}} is missing or empty")
        refusal = refusal.when(~stays_within_level(text), f"{{{field}}} {_LEVEL_RULE}")
    properties = F.array(header(_ID_PROPERTY, _id()))
    if table.headers:
        headers = known_headers(F.col("headers"))
        copied = F.filter(
            headers, lambda header: header["key"].isin(*table.headers) & header["value"].isNotNull()
        )
        properties = F.concat(properties, copied)
    messages = records.select(
        _render(table.mqtt_topic, _record_field).alias("topic"),
        F.col("value").alias("payload"),
        properties.alias("user_properties"),
        refusal.alias("refusal"),
        F.struct(*RECORD).alias("original"),
        "partition",
        "offset",
    )
    kept = [column for column in messages.columns if column not in COLUMNS]
    rows = check_messages(messages, table.qos, table.retain, limits.delivered, keep=kept).withColumns(
        {
            PROBLEM: F.coalesce("refusal", PROBLEM),
            "headers": F.concat("headers", F.array(header(h.CLIENT_ID, F.lit(client_id(name))))),
        }
    )
    return _add_diverted(rows, F.col("original"), name, limits)


def _record_field(field: str) -> Column:
    """A placeholder's text, which may be invalid UTF-8; null if the record lacks it."""
    kind, _, path = field.partition(".")
    if kind == "value":
        text = F.col("value").cast("string")
        return F.when(is_utf8(text), F.get_json_object(text, f"$.{path}"))
    return (header_value(F.col("headers"), path) if kind == "header" else F.col("key")).cast("string")


def _render(template: Template, value_of: Callable[[str], Column]) -> Column:
    """Null if any value is."""
    return F.concat(
        *(F.concat(F.lit(text), value_of(name)) if name else F.lit(text) for text, name in template.parts)
    )


def _id() -> Column:
    return F.concat_ws(":", F.col("partition").cast("string"), F.col("offset").cast("string"))


def _add_diverted(rows: DataFrame, original: Column, name: str, limits: Limits) -> DataFrame:
    key, value, headers = (original[part] for part in RECORD)
    problem = F.col(PROBLEM)
    diverted = diverted_record(key, value, headers, limits.diverted, reason=problem, by=F.lit(name), id=_id())
    return rows.select(*RECORD, PROBLEM, F.when(problem.isNotNull(), diverted).alias(DIVERTED))
