"""A replay's subscription table: fixed at a point in time, with optional what-if changes."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from pyspark.sql import DataFrame, SparkSession

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.positions import LATEST, LogPosition, PositionLike, encode_offsets
from sluicemq.formats.topics import Shape
from sluicemq.kafka_io import Kafka
from sluicemq.router_steps.candidates import shapes_of_routes
from sluicemq.routes.assumptions import Assumptions
from sluicemq.routes.connection_options import connection_options
from sluicemq.routes.datasource import MqttRoutes
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.sources import register_sources

Rows = DataFrame | Iterable[Mapping[str, Any]]
"""What-if subscriptions: a small DataFrame, or dicts (sluicemq.routes.assumptions.Assumptions.of)."""


@dataclass(frozen=True)
class ChosenTable:
    """A subscription table at a fixed position."""

    routes: DataFrame
    """The route table without probe rows; what-if rows have a null version. Cached until `routes.unpersist()`."""
    subscriptions: DataFrame
    """sluicemq.formats.message_table.SUBSCRIPTIONS_TABLE_DDL at the same position; not cached."""
    version: Mapping[int, int]
    """The offset in each partition of `tbmq.client.subscriptions`."""
    assumed: frozenset[str]
    """The filters with what-if changes."""

    @property
    def shapes(self) -> list[Shape]:
        """The shapes of its filters. Reads the table."""
        return shapes_of_routes(self.routes)


def choose_table(
    spark: SparkSession,
    kafka: Kafka,
    topics: KafkaTopics,
    as_of: PositionLike = LATEST,
    assumptions: Assumptions = Assumptions(),  # noqa: B008 - it is frozen
    is_part_enough: bool = False,
) -> ChosenTable:
    """Fix the table at a position. Possible loss through compaction is reported only when it is read.

    Raises:
        PositionError: The position is malformed or outside the log.
        RouteTableError: Kafka does not answer.
    """
    register_sources(spark)
    position = LogPosition.parse(as_of)
    version = position.resolve(RouteLog(kafka, topics.subscriptions))
    reader = (
        spark.read.format(MqttRoutes.name())
        .options(**connection_options(kafka))
        .option("topic_prefix", topics.prefix)
        .option("as_of", encode_offsets(version))
        .option("assume", assumptions.encode())
        # The log may grow before it is read, but compaction will not have reached this offset by then.
        .option("incomplete", "allow" if is_part_enough or position.end == LATEST else "error")
    )
    return ChosenTable(
        reader.load().persist(),
        reader.option("view", "subscriptions").load(),
        version,
        assumptions.filters,
    )


def assume(add: Rows = (), remove: Rows = ()) -> Assumptions:
    """Build what-if changes from rows. Null fields take their defaults.

    Raises:
        ChangeError: A row is not a valid subscription.
    """
    return Assumptions.of(_dicts(add), _dicts(remove))


def _dicts(rows: Rows) -> Iterable[Mapping[str, Any]]:
    return [row.asDict() for row in rows.collect()] if isinstance(rows, DataFrame) else rows
