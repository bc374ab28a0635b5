"""Archive formats and Delta Lake settings, shared by the sink, its launcher and its readers.

Delta Lake is optional. It requires `DELTA_PACKAGE` and a Spark session with `DELTA_SETTINGS`.
"""

from __future__ import annotations

from enum import StrEnum
from types import MappingProxyType


class ArchiveFormat(StrEnum):
    """The supported formats, by Spark's names."""

    PARQUET = "parquet"
    DELTA = "delta"


DELTA_PACKAGE = "io.delta:delta-spark_4.3_2.13:4.5.0"
"""Maven coordinates for `--packages`, matching SluiceMQ's Spark version."""
DELTA_SETTINGS = MappingProxyType(
    {
        "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
        "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
        # The default, 50, suits tables with millions of files.
        "spark.databricks.delta.snapshotPartitions": "4",
        # Tasks for VACUUM's file listing. The default, 10,000, blocks batches for over a minute on a few cores,
        # however small the table is.
        "spark.sql.sources.parallelPartitionDiscovery.parallelism": "16",
        # VACUUM's two daily commits carry no offsets. In an idle table they would push the commits that do out of
        # the log.
        "spark.databricks.delta.vacuum.logging.enabled": "false",
    }
)
"""Must be set when the Spark session is created."""
DELTA_CLASS = "io.delta.sql.DeltaSparkSessionExtension"
"""Loadable only if the Delta Lake jars are installed."""
DELTA_LOG = "_delta_log"
"""The folder that identifies a Delta table."""
DELTA_POSITIONS = "sluicemq-positions"
"""The key of the Kafka offsets in the JSON of a Delta commit's `userMetadata`."""
DELTA_KNOWN_POSITIONS = "sluicemq-known-positions"
"""The same for a deletion. A concurrent batch can outdate these, so they count only if the log has no batch left."""
PARQUET_LOG = "_spark_metadata"
"""The folder with a Parquet archive's commits."""
PARQUET_DETAILS = "_archive"
"""The folder with the Kafka offsets of a Parquet archive's commits (sinks.archive.commits)."""

RAW_COLUMNS = ("topic", "partition", "offset", "timestamp", "timestampType", "key", "value", "headers")
"""As Spark's Kafka source names them."""
PLAIN_COLUMNS = ("mqtt_topic", "client_id", "qos")
"""Decoded from those, for other engines. Files of version 1 lack them."""
PARTITION_COLUMNS = ("date", "hour")
"""Derived from the record's timestamp, in UTC."""
