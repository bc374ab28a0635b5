"""Summarizes a broker's recent messages by topic pattern."""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import Unpack

from pyspark.sql import Column, DataFrame, Row, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.messages import read_messages
from sluicemq.columns.validity import is_utf8
from sluicemq.formats.compression import GZIP_SIGNATURE
from sluicemq.formats.positions import LATEST, PositionLike
from sluicemq.formats.system_topics import SYSTEM_TOPIC_PATTERN
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.exploring.patterns import find_patterns
from sluicemq.spark.log import read_records
from sluicemq.spark.selection import select_messages

MOST_GROUPS = 200_000
"""The most pairs of topic and payload kind that reach the driver."""

_COLUMNS = (
    "pattern string, topics int, messages bigint, per_minute double, mean_bytes int, kinds string,"
    " example_topic string, example string"
)
_EXAMPLE_BYTES = 200
_KINDS = {
    "JSON object": r"(?s)\{.*\}",
    "JSON array": r"(?s)\[.*\]",
    "number": r"[+-]?[0-9]++(\.[0-9]++)?([eE][+-]?[0-9]++)?",
    "text": r"[^\x00-\x08\x0e-\x1f]*+",
}


def profile(
    spark: SparkSession,
    topic: str | Sequence[str] = "#",
    *,
    start: PositionLike = timedelta(hours=1),
    end: PositionLike = LATEST,
    archive: str | Path | None = None,
    **cluster: Unpack[Cluster],
) -> DataFrame:
    """What is published: one row for each topic pattern, the busiest first. The arguments are those of `read`.

    Its columns are `pattern`, the numbers of its `topics` and `messages`, `per_minute` (between the first and the last
    of all messages), `mean_bytes`, the payloads' `kinds` by their look, and the latest `example_topic` and `example`.

    Unlike in `read`, the filter `#` also covers topics such as `$aws/…`. It leaves out only `$SYS`.
    """
    records = read_records(spark, start, end, archive, cluster)
    if topic == "#":
        messages = read_messages(records).where(~F.col("topic").rlike(SYSTEM_TOPIC_PATTERN))
    else:
        messages = select_messages(records, topic)
    at_ms = F.unix_millis("timestamp")
    example = F.substring("payload", 1, _EXAMPLE_BYTES)
    groups = (
        messages.groupBy("topic", _kind().alias("kind"))
        .agg(
            F.count("*").alias("messages"),
            F.sum(F.octet_length("payload")).alias("bytes"),
            F.min(at_ms).alias("first_ms"),
            F.max(at_ms).alias("last_ms"),
            F.max_by(example, "offset").alias("example"),
        )
        .orderBy(F.desc("messages"))
        .take(MOST_GROUPS)
    )
    if len(groups) == MOST_GROUPS:
        warnings.warn(f"only the busiest {MOST_GROUPS:,} topics are shown: narrow the filter", stacklevel=2)
    by_topic: dict[str, list[Row]] = {}
    for group in groups:
        by_topic.setdefault(group.topic, []).append(group)
    span_ms = max((group.last_ms for group in groups), default=0) - min(
        (group.first_ms for group in groups), default=0
    )
    rows = [
        _summary(pattern, [group for topic in topics for group in by_topic[topic]], span_ms)
        for pattern, topics in find_patterns(by_topic).items()
    ]
    return spark.createDataFrame(sorted(rows, key=lambda row: (-row[2], row[0])), _COLUMNS)


def _kind() -> Column:
    text = F.col("payload").cast("string")
    kind = (
        F.when(F.octet_length("payload") == 0, "empty")
        .when(
            F.col("topic").startswith("spBv1.0/") & ~F.col("topic").startswith("spBv1.0/STATE/"),
            "Sparkplug B",
        )
        .when(F.substring("payload", 1, len(GZIP_SIGNATURE)) == F.lit(GZIP_SIGNATURE), "gzip")
        .when(~is_utf8(text), "binary")
    )
    for name, pattern in _KINDS.items():
        kind = kind.when(text.rlike(rf"\A[\s\uFEFF]*+{pattern}[\s\x00]*+\z"), name)
    return kind.otherwise("binary")


def _summary(
    pattern: str, groups: list[Row], span_ms: int
) -> tuple[str, int, int, float | None, int, str, str, str]:
    kinds: Counter[str] = Counter()
    for group in groups:
        kinds[group.kind] += group.messages
    count = kinds.total()
    usual = kinds.most_common(1)[0][0]
    latest = max((group for group in groups if group.kind == usual), key=lambda group: group.last_ms)
    is_binary = usual in ("binary", "gzip", "Sparkplug B")
    return (
        _printable(pattern),
        len({group.topic for group in groups}),
        count,
        round(count * 60_000 / span_ms, 2) if span_ms else None,
        round(sum(group.bytes for group in groups) / count),
        ", ".join(kind if len(kinds) == 1 else f"{kind} ({number})" for kind, number in kinds.most_common()),
        _printable(latest.topic),
        latest.example[:32].hex(" ") if is_binary else _printable(latest.example.decode(errors="ignore")),
    )


def _printable(text: str) -> str:
    """Escape control characters, which a terminal would obey."""
    return "".join(
        character if character.isprintable() else character.encode("unicode_escape").decode()
        for character in text
    )
