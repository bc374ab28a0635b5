"""Uses the broker's own packages where a job has them: the full wheel, on a classic Spark 4.3.

Their Kafka client fixes positions as offsets and checks access before a query runs. Everywhere else the library leaves
that to Spark's connector, and imports nothing but itself and PySpark.
"""

from __future__ import annotations

from collections.abc import Iterable
from importlib.util import find_spec
from pathlib import Path

import pyspark
from pyspark.sql import SparkSession

from sluicemq.formats.message_topics import MessageTopics
from sluicemq.formats.positions import LogPosition
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.shadowing import check_not_shadowed

_PACKAGES = ("routing",)
_SPARK = (4, 3)


def why_unavailable(packages: Iterable[str] = _PACKAGES) -> str | None:
    """Why these packages of the broker cannot be imported; None if they can."""
    if tuple(map(int, pyspark.__version__.split(".")[:2])) < _SPARK:
        return f"it needs Spark 4.3, and this is PySpark {pyspark.__version__}."
    if not all(map(find_spec, ("sluicemq.kafka_io", "confluent_kafka", "pyarrow"))):
        return "it needs the full package: pip install 'sluicemq[spark]'."
    try:
        check_not_shadowed(packages)
    except ImportError as error:
        return str(error)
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
    """The size of the largest message, after checking that the inbox may be written."""
    from routing.messages.inbox import check_inbox
    from sluicemq.contracts.kafka_topics import KafkaTopics

    return check_inbox(kafka, KafkaTopics(topics.prefix))


def record_limit(kafka: KafkaConnection, name: str) -> int:
    """The size of a Kafka topic's largest record, after checking that it may be written."""
    from sluicemq.kafka_io.integration_topic import IntegrationTopic

    topic = IntegrationTopic(kafka, name)
    topic.check(is_written=True)
    return topic.record_limit()


def register_sources(spark: SparkSession) -> None:
    """Register the Python data sources."""
    from sluicemq.routes import sources

    sources.register_sources(spark)


def cached_connector() -> list[Path]:
    """The Kafka connector's jars, which the broker's own jobs use too; none if a user's module hides `admin`."""
    if why_unavailable(["admin"]):
        return []
    from admin.stack.jars import connector_jars

    return connector_jars()
