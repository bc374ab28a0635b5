"""Uses the rest of `sluicemq` where a job has it: the full wheel, on a classic Spark 4.3.

Its Kafka client fixes positions as offsets and checks access before a query runs. Everywhere else the library leaves
that to Spark's connector, and imports nothing but itself and PySpark.
"""

from __future__ import annotations

from collections.abc import Iterable
from importlib.util import find_spec
from pathlib import Path

import pyspark
from pyspark.sql import SparkSession

from sluicemq.formats.message_topics import MAX_PUBLISH_RECORD_BYTES, MAX_ROUTED_RECORD_BYTES, MessageTopics
from sluicemq.formats.positions import LogPosition
from sluicemq.kafka_config.connection import KafkaConnection

_SPARK = (4, 3)


def why_unavailable() -> str | None:
    """Why the rest of `sluicemq` cannot be used; None if it can."""
    if tuple(map(int, pyspark.__version__.split(".")[:2])) < _SPARK:
        return f"it needs Spark 4.3, and this is PySpark {pyspark.__version__}."
    if not all(map(find_spec, ("sluicemq.kafka_io", "confluent_kafka", "pyarrow"))):
        return "it needs the full package: pip install 'sluicemq[spark]'."
    return None


def is_classic(spark: SparkSession) -> bool:
    """Whether the driver is on this machine. A client of Spark Connect may not even reach Kafka."""
    return ".connect." not in type(spark).__module__


def serves(spark: SparkSession) -> bool:
    """Whether the functions below work with this session."""
    return is_classic(spark) and why_unavailable() is None


def check_readable(kafka: KafkaConnection, topic: str) -> None:
    """Check that a Kafka topic may be read."""
    from sluicemq.kafka_io.preflight import check_access

    check_access(kafka, read=[topic])


def resolve(
    kafka: KafkaConnection, topics: MessageTopics, positions: Iterable[LogPosition]
) -> list[LogPosition]:
    """Positions in the log as offsets, after checking that it may be read."""
    from sluicemq.routes.kafka import RouteLog

    check_readable(kafka, topics.publishes)
    log = RouteLog(kafka, topics.publishes)
    return [LogPosition(offsets=tuple(position.resolve(log).items())) for position in positions]


def packet_limit(kafka: KafkaConnection, topics: MessageTopics) -> int:
    """The size of the largest message, after checking that the inbox exists and may be written."""
    from sluicemq.contracts import record_sizes
    from sluicemq.kafka_io import record_limits
    from sluicemq.kafka_io.preflight import check_access
    from sluicemq.routes.kafka import RouteLog

    check_access(kafka, write=[topics.inbox])
    RouteLog(kafka, topics.inbox).partitions()
    limit = record_limits.record_limit(kafka, topics.inbox)
    return record_sizes.packet_limit(limit - MAX_ROUTED_RECORD_BYTES + MAX_PUBLISH_RECORD_BYTES)


def record_limit(kafka: KafkaConnection, name: str) -> int:
    """The size of a Kafka topic's largest record, after checking that it may be written."""
    from sluicemq.kafka_io.integration_topic import IntegrationTopic

    topic = IntegrationTopic(kafka, name)
    topic.check(is_written=True)
    return topic.record_limit()


def register_sources(spark: SparkSession) -> None:
    """Register the data source `mqtt_routes`."""
    from sluicemq.routes import sources

    sources.register_sources(spark)


def cached_connector(version: str) -> list[Path]:
    """The Kafka connector's jars for a Spark version, if the broker's own jobs have downloaded them."""
    from sluicemq.configuration.cache_folder import home

    found = next(home().glob(f"jars/*/connector/spark-sql-kafka-0-10_*-{version}.jar"), None)
    return sorted(found.parent.glob("*.jar")) if found else []
