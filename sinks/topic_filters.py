"""Selects the records of `tbmq.msg.all` that a sink's `--topic-filter` names."""

import operator
from collections.abc import Sequence
from functools import reduce

from pyspark.sql import Column

from sluicemq.columns.filters import NamedFilter


def matches_any(key: Column, filters: Sequence[str]) -> Column:
    """Whether a record's key matches any of one or more MQTT filters; null for a record without a key."""
    topic = key.cast("string")
    return reduce(operator.or_, (NamedFilter.parse(filter).matches(topic) for filter in filters))
