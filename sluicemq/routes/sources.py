"""Registers the data source with a Spark session.

Executors need the package too: install it there, or ship it with `--py-files`.
"""

from weakref import WeakSet

from pyspark.sql import SparkSession

from sluicemq.routes.datasource import MqttRoutes

_registered: WeakSet[SparkSession] = WeakSet()


def register_sources(spark: SparkSession) -> None:
    """Register `mqtt_routes` with a session. Idempotent."""
    if spark not in _registered:  # Spark warns of each replacement
        spark.dataSource.register(MqttRoutes)
        _registered.add(spark)
