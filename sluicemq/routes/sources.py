"""Registers the data sources with a Spark session.

Executors need the package too: install it there, or ship it with `--py-files`.
"""

from weakref import WeakSet

from pyspark.sql import SparkSession

from routing.messages.datasource import MqttMessages
from sluicemq.routes.datasource import MqttRoutes

_registered: WeakSet[SparkSession] = WeakSet()


def register_sources(spark: SparkSession) -> None:
    """Register `mqtt_routes` and `mqtt_messages` with a session. Idempotent."""
    if spark not in _registered:  # Spark warns of each replacement
        for source in (MqttRoutes, MqttMessages):
            spark.dataSource.register(source)
        _registered.add(spark)
