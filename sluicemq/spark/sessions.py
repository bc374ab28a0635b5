"""A Spark session that has the Kafka connector."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any

import pyspark
from pyspark.sql import SparkSession

from sluicemq.columns.sources import has_source
from sluicemq.spark import server

_SHUFFLE_PARTITIONS = "spark.sql.shuffle.partitions"
_IN_SPARK = ("org.apache.hadoop:hadoop-client-api", "org.apache.hadoop:hadoop-client-runtime")
"""The connector's large dependencies that every Spark has."""


def session(name: str | None = None, config: Mapping[str, str] | None = None) -> SparkSession:
    """Get or create a session with Spark's Kafka connector, and where it works, the data source `mqtt_routes`.

    It works in plain Python, in notebooks, under spark-submit and through Spark Connect. A missing connector is
    downloaded once, except that a Connect server must be started with it. With a local master, a driver that it
    starts listens on loopback only, unless `SPARK_LOCAL_IP` is set.

    Args:
        name: The application's name.
        config: Spark settings, such as `spark.master` or `spark.remote`.
    """
    if "PYSPARK_GATEWAY_PORT" not in os.environ:  # spark-submit has its own settings
        os.environ.setdefault("PYSPARK_PYTHON", sys.executable)
    builder = SparkSession.builder.config(map=dict(config or {}))
    with _on_loopback() if _master(config or {}).startswith("local") else nullcontext():
        spark = (builder.appName(name) if name else builder).getOrCreate()
    if server.is_classic(spark):
        context = spark.sparkContext
        if str(context.master).startswith("local") and spark.conf.get(_SHUFFLE_PARTITIONS, None) is None:
            # With Spark's default of 200, each batch of a streaming aggregation takes many seconds on one machine.
            spark.conf.set(_SHUFFLE_PARTITIONS, str(context.defaultParallelism))
    # A jar that a Connect client adds does not reach its streaming queries.
    if server.is_classic(spark) and not has_source(spark, "kafka"):
        cached = server.cached_connector(spark.version) if server.serves(spark) else []
        jars = [jar.absolute().as_uri() for jar in cached]
        for jar in jars or [f"ivy://{_connector(spark)}?exclude={','.join(_IN_SPARK)}"]:
            spark.sql(f"ADD JAR '{jar}'")
        _silence_metric_warnings(spark)
    if server.serves(spark):
        server.register_sources(spark)
    return spark


def require_connector(spark: SparkSession) -> None:
    """Raise `RuntimeError` if the session lacks the Kafka connector."""
    if not has_source(spark, "kafka"):
        packages = f"--packages {_connector(spark)}"
        remedy = f"create it with sluicemq.spark.session(), or pass {packages} to spark-submit"
        if not server.is_classic(spark):
            remedy = f"start the Connect server with {packages}"
        raise RuntimeError(f"This Spark session has no Kafka connector: {remedy}.")


def _master(config: Mapping[str, str]) -> str:
    """The master that Spark will choose, in its order of precedence. Its JVM would know, but is then already bound."""
    if "spark.master" in config:
        return config["spark.master"]
    arguments = os.environ.get("PYSPARK_SUBMIT_ARGS", "")
    if given := re.search(r"""(?:--master[\s=]+|spark\.master=)["']?(\S+)""", arguments):
        return given[1]
    if "--properties-file" in arguments:
        return ""  # unknown, so it may be a cluster, whose executors must reach the driver
    home = os.environ.get("SPARK_HOME") or Path(pyspark.__file__).parent
    defaults = Path(os.environ.get("SPARK_CONF_DIR") or Path(home, "conf"), "spark-defaults.conf")
    with suppress(OSError):
        if given := re.search(
            r"^\s*spark\.master[\s=:]+(\S+)", defaults.read_text(errors="replace"), re.MULTILINE
        ):
            return given[1]
    return os.environ.get("MASTER", "local")


@contextmanager
def _on_loopback() -> Iterator[None]:
    """The web UI follows only this variable, not `spark.driver.host`. The caller's later processes do not get it."""
    is_set = "SPARK_LOCAL_IP" in os.environ
    os.environ.setdefault("SPARK_LOCAL_IP", "127.0.0.1")
    try:
        yield
    finally:
        if not is_set:
            del os.environ["SPARK_LOCAL_IP"]


def _silence_metric_warnings(spark: SparkSession) -> None:
    """The web UI's listener cannot load the metric classes of an added jar, and would log that for each batch."""
    jvm: Any = spark._jvm
    log4j = jvm.org.apache.logging.log4j
    log4j.core.config.Configurator.setLevel(
        "org.apache.spark.sql.execution.ui.SQLAppStatusListener", log4j.Level.ERROR
    )


def _connector(spark: SparkSession) -> str:
    """Its Maven coordinates, for the Scala version of Spark's standard builds."""
    scala = "2.12" if spark.version.startswith("3.") else "2.13"
    return f"org.apache.spark:spark-sql-kafka-0-10_{scala}:{spark.version}"
