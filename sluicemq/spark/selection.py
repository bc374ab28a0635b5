"""Turns records of `tbmq.msg.all` into the table of `sluicemq.spark.read`."""

from __future__ import annotations

import operator
import warnings
from collections.abc import Sequence
from datetime import timedelta
from functools import reduce

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql.types import DataType

from sluicemq.columns.filters import NamedFilter
from sluicemq.columns.messages import read_messages
from sluicemq.formats.errors import TopicError
from sluicemq.spark.payloads.columns import add_typed_columns

MAX_AHEAD = timedelta(minutes=1)
"""By default, how far a device's clock may be ahead of its gateway's."""

_RENAMED = "mqtt_"


def select_messages(
    records: DataFrame,
    filters: str | Sequence[str],
    schema: str | DataType | None = None,
    event_time: str | Column | None = None,
    time_zone: str | None = None,
    max_ahead: timedelta | None = MAX_AHEAD,
    inflate: bool = False,
) -> DataFrame:
    """Kafka's columns → those of `read_messages`, the named levels, and those of `add_typed_columns`.

    Keeps one row for each message that matches any filter. A level is null if no matching filter names it. A level
    with the name of another column takes that name, and the column gets the prefix `mqtt_`.

    Raises:
        ValueError: An argument is invalid.
    """
    parsed = [NamedFilter.parse(text) for text in ([filters] if isinstance(filters, str) else filters)]
    if not parsed:
        raise TopicError("no filter is given: use # for all messages")
    for pattern in parsed:
        if any(level.endswith("*") for level in pattern.filter.split("/")):
            warnings.warn(
                f"the * in {pattern.filter!r} matches only itself: MQTT's wildcards are + and #", stacklevel=3
            )
    topic = F.col("topic")
    messages = read_messages(records).where(
        reduce(operator.or_, (pattern.matches(topic) for pattern in parsed))
    )
    levels = {}
    for name in dict.fromkeys(name for pattern in parsed for name in pattern.names):
        found = (
            F.when(pattern.matches(topic), pattern.level(topic, name))
            for pattern in parsed
            if name in pattern.names
        )
        levels[name] = parsed[0].level(topic, name) if len(parsed) == 1 else F.coalesce(*found)
    taken = set(map(str.lower, levels))
    if len(taken) < len(levels):
        raise TopicError(f"the wildcards {', '.join(levels)} must differ in more than letter case")

    def own(column: str) -> str:
        return own(_RENAMED + column) if column in taken else column

    messages = messages.select(
        *(F.col(column).alias(own(column)) if column in taken else column for column in messages.columns),
        *(level.alias(name) for name, level in levels.items()),
    )
    return add_typed_columns(messages, own, schema, event_time, time_zone, max_ahead, inflate)
