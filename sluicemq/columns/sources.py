"""Finds out which data sources a Spark session has, without access to its JVM."""

from __future__ import annotations

import re

from pyspark.sql import SparkSession

_MISSING = re.compile(r"DATA_SOURCE_NOT_FOUND|Failed to find (the )?data source")


def has_source(spark: SparkSession, name: str) -> bool:
    """Whether `format(name)` exists. Without options, one that exists fails in another way, and contacts nothing."""
    try:
        spark.read.format(name).load().schema  # noqa: B018 - Spark Connect analyzes a plan only on demand
    except Exception as error:  # its class differs by version and API
        return not _MISSING.search(str(error))
    return True
