"""Turns records of `tbmq.msg.all` into the table of `sluicemq.spark.read`."""

from __future__ import annotations

import operator
from collections.abc import Sequence
from functools import reduce

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql.types import DataType, StringType, StructField, StructType

from contracts.errors import TopicError
from routing.messages.filters import NamedFilter
from routing.transforms.messages import read_messages

_ADDED = ("data", "malformed", "event_time")
_CORRUPT = "_sluicemq_corrupt"


def select_messages(
    records: DataFrame,
    filters: str | Sequence[str],
    schema: str | StructType | None = None,
    event_time: str | Column | None = None,
) -> DataFrame:
    """Kafka's columns → those of `read_messages`, named levels, `data` and `malformed` (with a schema), `event_time`.

    Keeps one row for each message that matches any filter. A level is null if no matching filter names it.

    Raises:
        ValueError: A filter or the schema is invalid.
    """
    parsed = [NamedFilter.parse(one) for one in ([filters] if isinstance(filters, str) else filters)]
    if not parsed:
        raise TopicError("no filter is given: use # for all messages")
    topic = F.col("topic")
    messages = read_messages(records).where(reduce(operator.or_, (one.matches(topic) for one in parsed)))
    for name in dict.fromkeys(name for one in parsed for name in one.names):
        if name.lower() in map(str.lower, (*messages.columns, *_ADDED)):
            raise TopicError(
                f"a wildcard cannot be named {name}, which is another column: choose another name"
            )
        levels = (F.when(one.matches(topic), one.level(topic, name)) for one in parsed if name in one.names)
        level = parsed[0].level(topic, name) if len(parsed) == 1 else F.coalesce(*levels)
        messages = messages.withColumn(name, level)
    if schema is not None:
        messages = _parse_payloads(messages, schema)
    if event_time is None:
        return messages.withColumn("event_time", F.coalesce("published_at", "timestamp"))
    time = F.expr(event_time) if isinstance(event_time, str) else event_time
    return messages.withColumn("event_time", time.try_cast("timestamp"))


def _parse_payloads(messages: DataFrame, schema: str | StructType) -> DataFrame:
    """Add `data`, which is null for a `malformed` payload. A missing field is null, but not malformed."""
    fields = DataType.fromDDL(schema) if isinstance(schema, str) else schema
    if not isinstance(fields, StructType) or not fields.fields:
        raise ValueError(f"the schema {schema!r} has no fields: write one like 'celsius double, unit string'")
    text = F.col("payload").cast("string")
    flagged = StructType([*fields.fields, StructField(_CORRUPT, StringType())])
    parsed = F.from_json(text, flagged, {"columnNameOfCorruptRecord": _CORRUPT})
    data = F.col("data")
    is_malformed = data.isNull() | data[_CORRUPT].isNotNull() | ~F.is_valid_utf8(text)
    return messages.withColumn("data", parsed).withColumns(
        {"data": F.when(~is_malformed, data.dropFields(_CORRUPT)), "malformed": is_malformed}
    )
