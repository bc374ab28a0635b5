"""Finds and creates a replay's destination topics before it writes."""

from __future__ import annotations

from collections.abc import Iterable

from pyspark.sql import DataFrame

from contracts.kafka_topics import KafkaTopic, KafkaTopics
from kafkaio import Kafka
from kafkaio.record_limits import record_limit
from kafkaio.topics import create_topics
from routing.routes.kafka import RouteLog

_KEPT_MS = 7 * 86_400_000
"""Long enough for people to inspect the result."""


def destinations(records: DataFrame) -> set[str]:
    """The distinct destination topics of routed records. Scans all rows, but only that column."""
    return {row.topic for row in records.select("topic").distinct().collect()}


def create_missing(bootstrap: Kafka, wanted: Iterable[str], source: KafkaTopics, into: KafkaTopics) -> None:
    """Create the missing ones, each with the partition count of its original and the replication of the source.

    Raises:
        KafkaNotReadyError: Kafka rejects one.
    """
    existing = RouteLog(bootstrap, source.subscriptions).existing_topics()
    limit = record_limit(bootstrap, source.persisted)
    new = []
    for name in sorted(set(wanted) - existing):
        original = source.prefix + name.removeprefix(into.prefix)
        partitions = RouteLog(bootstrap, original).partitions() if original in existing else 1
        config = {"max.message.bytes": str(limit), "retention.ms": str(_KEPT_MS)}
        new.append(KafkaTopic(name, partitions, config))
    # A replay from an archive needs no tbmq.msg.all, but always the subscriptions.
    create_topics(bootstrap, new, like=source.subscriptions)
