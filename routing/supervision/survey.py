"""Reads the subscription table: the facts that planning needs, or its rows.

This runs in the driver and not as a Spark job, because real-time mode occupies all task slots permanently.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import pyarrow as pa  # type: ignore[import-untyped]

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sharing import Sharing
from sluicemq.formats.topics import Shape
from sluicemq.kafka_io import Kafka
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.partition import RoutePartition


@dataclass(frozen=True)
class Survey:
    """A summary of the current table."""

    shapes: frozenset[Shape]
    """The distinct shapes of all filters."""
    topics: frozenset[str]
    """The Kafka topics that routes lead to, whether they exist or not."""
    routes: int = 0
    """How many rows it has."""
    versions: Mapping[int, int] = field(default_factory=dict)
    """By partition of the subscription log, the offset up to which it was read."""


def survey_table(bootstrap: Kafka, topics: KafkaTopics, snapshot_dir: Path) -> Survey:
    """Read the table.

    Raises:
        RouteTableError: It cannot be read.
    """
    count = RouteLog(bootstrap, topics.subscriptions).partitions()
    shapes: set[str] = set()
    leads_to: set[str] = set()
    routes = 0
    versions = dict[int, int]()
    for number in range(count):
        found = RoutePartition(bootstrap, topics, number, snapshot_dir).read()
        shapes |= found.shapes
        leads_to |= found.topics
        routes += found.state.num_rows
        versions[number] = found.offset
    return Survey(frozenset(map(Shape.parse, shapes)), frozenset(leads_to), routes, versions)


def read_table(
    bootstrap: Kafka,
    topics: KafkaTopics,
    snapshot_dir: Path,
    shapes: Collection[Shape],
    skipped: Collection[str],
    sharing: Sharing,
) -> pa.Table:
    """The rows that `mqtt_routes` would give now to a query with these options. Raises as `survey_table` does."""
    texts = [shape.text for shape in shapes]
    return pa.Table.from_batches(
        batch
        for number in range(RouteLog(bootstrap, topics.subscriptions).partitions())
        for batch in RoutePartition(bootstrap, topics, number, snapshot_dir).batches(texts, skipped, sharing)
    )
