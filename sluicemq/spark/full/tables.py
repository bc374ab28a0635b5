"""The subscription table, and replays against it."""

from typing import Unpack

from pyspark.sql import DataFrame, SparkSession

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.probe_record import PROBE_KIND
from sluicemq.formats.positions import PositionLike, position_text
from sluicemq.replay.replay import Replay
from sluicemq.routes.connection_options import connection_options
from sluicemq.routes.datasource import MqttRoutes
from sluicemq.routes.sources import register_sources
from sluicemq.spark.cluster import Cluster, load_cluster
from sluicemq.spark.sessions import require_connector

__all__ = ["Replay", "register_sources", "replay", "routes", "subscriptions"]


def routes(
    spark: SparkSession, *, as_of: PositionLike | None = None, **cluster: Unpack[Cluster]
) -> DataFrame:
    """The router's table: one row per filter and target. Each query reads the current one, unless `as_of` is given."""
    table = _load(spark, "routes", as_of, cluster)
    return table.where(table["kind"] != PROBE_KIND)


def subscriptions(
    spark: SparkSession, *, as_of: PositionLike | None = None, **cluster: Unpack[Cluster]
) -> DataFrame:
    """One row per subscription, now or `as_of` a position in the subscription log."""
    return _load(spark, "subscriptions", as_of, cluster)


def replay(spark: SparkSession, *, archive: str | None = None, **cluster: Unpack[Cluster]) -> Replay:
    """Route past messages again, from Kafka or an `archive`, with a past, current or modified table."""
    require_connector(spark)
    kafka, topics = load_cluster(cluster)
    return Replay(spark, kafka, KafkaTopics(topics.prefix), archive)


def _load(spark: SparkSession, view: str, as_of: PositionLike | None, cluster: Cluster) -> DataFrame:
    kafka, topics = load_cluster(cluster)
    options = connection_options(kafka) | {"view": view, "topic_prefix": topics.prefix}
    if as_of is not None:
        options["as_of"] = position_text(as_of)
    register_sources(spark)
    return spark.read.format(MqttRoutes.name()).options(**options).load()
