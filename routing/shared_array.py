"""Numbers that the driver and its running tasks both see. Only in local mode, where they share a JVM."""

import re
from typing import Any

from pyspark.sql import Column, SparkSession

from routing.hooks.analysis import column, expression_of, java_class, sequence


def is_local(spark: SparkSession) -> bool:
    """Whether tasks run in the driver's JVM."""
    return re.fullmatch(r"local(\[.*\])?", spark.sparkContext.master or "") is not None


class SharedArray:
    """A broadcast `AtomicLongArray`. The driver uses `values`, and tasks use `call`."""

    def __init__(self, spark: SparkSession, length: int) -> None:
        context: Any = spark.sparkContext
        self._spark = spark
        self.values = java_class(spark, "java.util.concurrent.atomic.AtomicLongArray")(length)
        self._broadcast = context._jsc.broadcast(self.values)

    def call(self, method: str, index: Column, *, is_pure: bool) -> Column:
        """The result of one of the array's methods. Spark may reorder or repeat only a pure call."""
        spark = self._spark

        def sql(name: str) -> Any:
            return java_class(spark, f"org.apache.spark.sql.{name}")

        def invoke(target: Any, name: str, returns: Any, *arguments: Any) -> Any:
            # No declared input types; propagates null, never returns null.
            return sql("catalyst.expressions.objects.Invoke")(
                target, name, returns, sequence(spark, arguments), sequence(spark, ()), True, False, is_pure
            )

        broadcast = sql("catalyst.expressions.Literal").fromObject(self._broadcast)
        values = invoke(broadcast, "value", sql("types.ObjectType")(self.values.getClass()))
        return column(
            spark, invoke(values, method, sql("types.DataTypes").LongType, expression_of(spark, index))
        )
