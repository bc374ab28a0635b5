"""Transformations: steps applied to every message before routing."""

import importlib
from collections.abc import Callable, Collection, Mapping
from typing import Any

from pyspark.errors import PySparkException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.errors import HooksError
from routing.hooks.analysis import (
    analyzed,
    attributes,
    dataframe,
    describe_error,
    kind,
    members,
    named,
    parse,
    sequence,
)
from routing.hooks.configuration import SKIP, Lookup, Statement, Transformation
from routing.hooks.guarding import validate_plan
from routing.hooks.messages import PUBLISH, SOURCE, WRITABLE, as_publishes
from routing.hooks.reports import as_report
from routing.hooks.rewriting import ERROR, attempted
from sluicemq.contracts.hook_failure_record import INVALID_TOPIC, TOO_LARGE
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.router_steps.publishes import has_room

MESSAGES = "messages"
"""The view name of the messages in SQL."""
_FORM = "write one SELECT … FROM messages [LEFT JOIN lookup ON …] [WHERE …]"


def load_lookup(frame: DataFrame, lookup: Lookup) -> DataFrame:
    """Load a static table, to be broadcast at the start of each batch.

    Args:
        frame: Any DataFrame of the target session.
        lookup: The table's configuration.

    Raises:
        HooksError: Spark cannot load it, or a key column is missing.
    """
    reader = frame.sparkSession.read.format(lookup.format).options(**lookup.options)
    if lookup.schema is not None:
        reader = reader.schema(lookup.schema)
    try:
        table = reader.load(lookup.path) if lookup.path is not None else reader.load()
        table.select(*lookup.key)
    except PySparkException as error:
        raise HooksError(describe_error(f"lookup {lookup.name}", error)) from None
    return F.broadcast(table)


def transform(
    messages: DataFrame, transformation: Transformation, lookups: Mapping[str, DataFrame]
) -> tuple[DataFrame, frozenset[str]]:
    """Apply one transformation.

    Returns:
        `_record`, the changed columns and `_error`, for `handle_failures`; and the names of the changed columns.

    Raises:
        HooksError: The transformation is invalid or unsupported.
    """
    location = transformation.location
    with named({MESSAGES: messages, **lookups}):
        try:
            if transformation.sql is not None:
                location = transformation.sql.location
                after = _selected(messages, transformation.sql)
            else:
                after = _called(messages, str(transformation.function), location)
        except PySparkException as error:
            raise HooksError(describe_error(location, error)) from None
    validate_plan(messages, after, location)
    changed = _changed(messages, after, location)
    return attempted(messages, after, changed), changed


def handle_failures(
    messages: DataFrame,
    changed: Collection[str],
    transformation: Transformation,
    exact_guard: bool,
    reports_to: str | None,
) -> DataFrame:
    """The result of `transform` → publishes, with the columns that `as_messages` takes.

    A message with an `_error` is dropped or passes unchanged, as the transformation says. One that now has an invalid
    topic or is too large is dropped. With a Kafka topic in `reports_to`, each adds a report, which bypasses all hooks.
    """
    has_failed = F.col(ERROR).isNotNull()
    source = F.col(SOURCE)
    marked = messages.withColumn(SOURCE, source.withField("passes_by", source["passes_by"] | has_failed))
    fits = has_room(exact_guard, LARGEST_RECORD_BYTES) if changed else F.lit(True)
    invalid = F.when(~F.col("has_topic"), INVALID_TOPIC).when(~fits, TOO_LARGE)
    publishes = as_publishes(marked, changed, [SOURCE, ERROR]).withColumn("invalid", invalid)
    is_dropped = F.col("invalid").isNotNull() | (has_failed & F.lit(transformation.on_error != SKIP))
    if reports_to is None:
        return publishes.where(~is_dropped).select(*PUBLISH)
    error = F.coalesce(ERROR, "invalid")
    report = as_report(source.dropFields("passes_by"), transformation.name, error, is_dropped, reports_to)
    rows = F.array(F.when(~is_dropped, F.struct(*PUBLISH)), F.when(error.isNotNull(), report))
    return publishes.select(F.explode(rows).alias("row")).where(F.col("row").isNotNull()).select("row.*")


def _selected(messages: DataFrame, sql: Statement) -> DataFrame:
    """Apply a SELECT, adding `_record` if it is omitted."""
    spark = messages.sparkSession
    plan = parse(spark, sql)
    if kind(plan) != "Project":
        raise HooksError(f"{sql.location}: {_FORM}")
    frame = dataframe(spark, plan)
    if SOURCE in frame.columns:
        return frame
    jvm: Any = spark._jvm
    source = jvm.org.apache.spark.sql.catalyst.analysis.UnresolvedAttribute.quoted(SOURCE)
    columns = sequence(spark, [*members(plan.projectList()), source])
    return dataframe(spark, jvm.org.apache.spark.sql.catalyst.plans.logical.Project(columns, plan.child()))


def _called(messages: DataFrame, name: str, location: str) -> DataFrame:
    function = load_function(name, location)
    try:
        after = function(messages)
    except PySparkException:
        raise
    except Exception as error:  # the user's code
        raise HooksError(f"{location}: {name} raised {error!r}") from error
    if not isinstance(after, DataFrame):
        raise HooksError(f"{location}: {name} returned {type(after).__name__}; return a DataFrame")
    return after


def load_function(name: str, location: str) -> Callable[[DataFrame], object]:
    """Import `package.module:function`.

    Raises:
        HooksError: There is no such function.
    """
    module, _, function = name.partition(":")
    try:
        found = getattr(importlib.import_module(module), function)
    except Exception as error:  # importing runs the user's code
        raise HooksError(
            f"{location}: {name} cannot be imported ({error}); write package.module:function, and put the package on "
            "PYTHONPATH or into --py-files"
        ) from None
    if not callable(found):
        raise HooksError(f"{location}: {name} is not a function")
    return found  # type: ignore[no-any-return]


def _changed(before: DataFrame, after: DataFrame, location: str) -> frozenset[str]:
    """Validate the output columns and return the names of those that changed."""
    old = attributes(analyzed(before))
    new = attributes(analyzed(after))
    types = {field.name: field.dataType.simpleString() for field in after.schema.fields}
    changed = set()
    for name, wanted in WRITABLE.items():
        numbers = new.get(name, old[name])
        if len(numbers) > 1:
            raise HooksError(
                f"{location}: it selects {name} twice; exclude the original with SELECT * EXCEPT ({name})"
            )
        if numbers == old[name]:
            continue
        if types[name] != wanted and not (name == "payload" and types[name] == "string"):
            raise HooksError(f"{location}: {name} is of type {types[name]}; make it {wanted}")
        changed.add(name)
    for name in old.keys() - WRITABLE.keys() - {SOURCE}:
        if name in new and new[name] != old[name]:
            raise HooksError(
                f"{location}: {name} cannot be changed, only {', '.join(WRITABLE)}; give it another name"
            )
    return frozenset(changed)
