"""Registers the data sources with a Spark session.

    from routing.sources import register_sources
    register_sources(spark)
    spark.read.format("mqtt_routes").option("kafka", "127.0.0.1:9092").load()

Executors need the package too: install it there, or ship it with `--py-files`.
"""

from __future__ import annotations

from pyspark.sql import SparkSession

from routing.messages.datasource import MqttMessages
from routing.routes.datasource import MqttRoutes


def register_sources(spark: SparkSession) -> None:
    """Register `mqtt_routes` and `mqtt_messages` with a session. Idempotent."""
    for source in (MqttRoutes, MqttMessages):
        spark.dataSource.register(source)
