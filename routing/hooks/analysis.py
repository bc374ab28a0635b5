"""Access to Spark's parser and analyzer, for building and inspecting hooks. Plans and expressions are JVM objects.

Hooks are analyzed with ANSI mode off, so casting a malformed payload yields null instead of failing the hook.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any

from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql.classic.column import Column as ClassicColumn

from routing.errors import HooksError
from routing.hooks.configuration import Statement

_ANSI = "spark.sql.ansi.enabled"
_LINE = re.compile(r"line (\d+),? pos")
_LIMIT = 300

Plan = Any
"""A Catalyst logical plan."""


@contextmanager
def lenient(spark: SparkSession) -> Iterator[None]:
    """Disable ANSI mode: expressions analyzed in this block yield null on invalid input, whenever they run."""
    before = spark.conf.get(_ANSI)
    spark.conf.set(_ANSI, "false")
    try:
        yield
    finally:
        spark.conf.set(_ANSI, str(before))


@contextmanager
def named(frames: Mapping[str, DataFrame]) -> Iterator[None]:
    """Register the DataFrames as temporary views within the block."""
    with ExitStack() as stack:
        for name, frame in frames.items():
            frame.createOrReplaceTempView(name)
            stack.callback(frame.sparkSession.catalog.dropTempView, name)
        yield


def parse(spark: SparkSession, sql: Statement) -> Plan:
    """Parse one statement.

    Raises:
        HooksError: Syntax error, with file and line.
    """
    try:
        return _session(spark).sessionState().sqlParser().parsePlan(sql.text)
    except PySparkException as error:
        raise HooksError(describe_error(sql.location, error)) from None


def dataframe(spark: SparkSession, plan: Plan) -> DataFrame:
    """Analyze a plan and wrap it in a DataFrame."""
    ofrows = java_class(spark, "org.apache.spark.sql.classic.Dataset").ofRows
    return DataFrame(ofrows(_session(spark), plan), spark)


def column(spark: SparkSession, expression: Any) -> Column:
    """Wrap an expression in a Column."""
    return ClassicColumn(java_class(spark, "org.apache.spark.sql.classic.ExpressionUtils").column(expression))


def expression_of(spark: SparkSession, value: Column) -> Any:
    """A Column's expression, which may be unresolved."""
    return _session(spark).expression(value._jc)


def operators_above(before: DataFrame, after: DataFrame) -> Iterator[Plan]:
    """The operators of `after` along their first inputs, from the top down to `before` or a leaf, which comes last."""
    plan = analyzed(after)
    start = analyzed(before).canonicalized()
    yield plan
    while not plan.canonicalized().equals(start) and not plan.children().isEmpty():
        yield (plan := plan.children().apply(0))


def analyzed(frame: DataFrame) -> Plan:
    """A DataFrame's plan."""
    return frame._jdf.queryExecution().analyzed()


def kind(node: Any) -> str:
    """The class of a plan or an expression, without its package."""
    return str(node.getClass().getSimpleName())


def sequence(spark: SparkSession, items: Iterable[Any]) -> Any:
    """A Scala sequence."""
    found = java_class(spark, "java.util.ArrayList")()
    for item in items:
        found.add(item)
    return java_class(spark, "org.apache.spark.api.python.PythonUtils").toSeq(found)


def members(found: Any) -> Iterator[Any]:
    """Iterate over a Scala sequence."""
    for at in range(found.length()):
        yield found.apply(at)


def attributes(plan: Plan) -> dict[str, list[int]]:
    """The expression ids of a plan's output columns, by name. Equal ids mean equal values."""
    found: dict[str, list[int]] = {}
    for attribute in members(plan.output()):
        found.setdefault(attribute.name(), []).append(attribute.exprId().id())
    return found


def describe_error(location: str, error: PySparkException) -> str:
    """A one-line error message with the location and Spark's reason."""
    text = str(error)
    line = _LINE.search(text)
    first = text.strip().splitlines()[0].split("; line ")[0][:_LIMIT]
    return f"{location}{f', line {line[1]}' if line else ''}: {first}"


def java_class(spark: SparkSession, name: str) -> Any:
    """A class by its full name. With attributes, py4j would search all jars for each part of the name."""
    return getattr(spark._jvm, name)


def _session(spark: SparkSession) -> Any:
    return spark._jsparkSession
