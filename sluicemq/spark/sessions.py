"""A Spark session that has the Kafka connector."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from typing import Any

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.sql import SparkSession

from routing.sources import register_sources
from sluicemq.shadowing import check_not_shadowed

_CONNECTOR = "org.apache.spark.sql.kafka010.KafkaSourceProvider"
_SHUFFLE_PARTITIONS = "spark.sql.shuffle.partitions"


def session(name: str | None = None, config: Mapping[str, str] | None = None) -> SparkSession:
    """Get or create a session with Spark's Kafka connector, `mqtt_messages` and `mqtt_routes`.

    It works in plain Python, in notebooks and under spark-submit. A missing connector is downloaded once.

    Args:
        name: The application's name.
        config: Spark settings, such as `spark.master`.
    """
    if "PYSPARK_GATEWAY_PORT" not in os.environ:  # spark-submit has its own settings
        os.environ.setdefault("PYSPARK_PYTHON", sys.executable)
    builder = SparkSession.builder.config(map=dict(config or {}))
    spark = (builder.appName(name) if name else builder).getOrCreate()
    context = spark.sparkContext
    if str(context.master).startswith("local") and spark.conf.get(_SHUFFLE_PARTITIONS, None) is None:
        # With Spark's default of 200, each batch of a streaming aggregation takes many seconds on one machine.
        spark.conf.set(_SHUFFLE_PARTITIONS, str(context.defaultParallelism))
    if not _has_connector(spark):
        check_not_shadowed(["admin"])
        from admin.stack.jars import connector_jars

        for jar in connector_jars():
            spark.sql(f'ADD JAR "{jar.absolute().as_uri()}"')
    register_sources(spark)
    return spark


def require_connector(spark: SparkSession) -> None:
    """Raise `RuntimeError` if the session lacks the Kafka connector."""
    if not _has_connector(spark):
        raise RuntimeError(
            "This Spark session has no Kafka connector: create it with sluicemq.spark.session(), or pass "
            f"--packages org.apache.spark:spark-sql-kafka-0-10_2.13:{spark.version} to spark-submit."
        )


def _has_connector(spark: SparkSession) -> bool:
    java_session: Any = spark._jsparkSession
    try:
        java_session.sharedState().jarClassLoader().loadClass(_CONNECTOR)
    except Py4JJavaError:
        return False
    return True
