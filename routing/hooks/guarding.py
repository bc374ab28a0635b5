"""Validates a hook's plan, and rewrites its filters so that probes and `$` topics bypass them.

A hook is a chain of projections, filters and left joins to static tables: one row in, at most one row out, in the same
task, in order. Everything else is rejected. Per-message Python would slow real-time mode; a shuffle or state would
break ordering and the drain barrier; a nondeterministic expression would change a message that is
routed again after a crash.
"""

from __future__ import annotations

from collections.abc import Iterator

from pyspark.sql import DataFrame

from routing.errors import HooksError
from routing.hooks.analysis import Plan, analyzed, attributes, dataframe, kind, members, sequence
from routing.hooks.messages import SOURCE

_PLAIN = {"Project", "SubqueryAlias", "View", "ResolvedHint"}
_PYTHON = "runs Python for each message, which is not supported; use functions of pyspark.sql or SQL instead"
_REASONS = {
    "Aggregate": "aggregates, which needs state; run a separate query on the Kafka topics",
    "Distinct": "deduplicates, which needs state; run a separate query on the Kafka topics",
    "Deduplicate": "deduplicates, which needs state; run a separate query on the Kafka topics",
    "Sort": "sorts, which would reorder messages; remove ORDER BY",
    "Repartition": "repartitions, which would reorder messages; remove the repartitioning",
    "RepartitionByExpression": "repartitions, which would reorder messages; remove the repartitioning",
    "Window": "has a window over messages, which needs state; run a separate query on the Kafka topics",
    "Generate": "produces several rows per message; use a rule to emit an additional message",
    "Union": "has a union; use a rule to emit an additional message",
    "GlobalLimit": "limits the number of messages; remove LIMIT",
    "LocalLimit": "limits the number of messages; remove LIMIT",
}
_CHANGING = {
    "CurrentTimestamp", "CurrentDate", "Now", "LocalTimestamp", "CurrentTime", "UnixTimestamp", "CurrentBatchTimestamp",
}  # fmt: skip
_RAISING = {"RaiseError", "AssertTrue"}


def guarded(before: DataFrame, after: DataFrame, location: str) -> DataFrame:
    """Validate a hook's plan and add the bypass to its filters.

    Args:
        before: The hook's input.
        after: Its output.
        location: Where the hook is defined, for errors.

    Raises:
        HooksError: The plan has an unsupported operator or expression.
    """
    spark = before.sparkSession
    source = attributes(analyzed(before))[SOURCE]
    plan = analyzed(after)
    if attributes(plan).get(SOURCE) != source:
        # Python operators assign new expression ids. Report that cause instead of the symptom.
        if any(_runs_python(name) for name in _operators(plan)):
            raise HooksError(f"{location}: it {_PYTHON}")
        raise HooksError(
            f"{location}: the column {SOURCE} is missing or was changed; pass it through unchanged"
        )
    return dataframe(spark, _Guard(before, location, source[0]).rebuilt(plan))


def functions_of(expression: object) -> Iterator[str]:
    """The class names of an expression and its descendants."""
    yield kind(expression)
    for child in members(expression.children()):  # type: ignore[attr-defined]
        yield from functions_of(child)


def reject_functions(expression: object, location: str) -> None:
    """Validate an analyzed expression.

    Raises:
        HooksError: It runs Python, raises errors, has a subquery or is nondeterministic.
    """
    for name in functions_of(expression):
        if name.startswith("Python"):
            raise HooksError(f"{location}: it {_PYTHON}")
        if name.endswith("Subquery") or name in ("Exists", "ListQuery"):
            raise HooksError(f"{location}: it has a subquery; join a lookup with LEFT JOIN instead")
        if name in _RAISING:
            raise HooksError(
                f"{location}: it raises an error, which would stop the router; filter with WHERE instead"
            )
        if name in _CHANGING:
            raise HooksError(
                f"{location}: it uses the current time, which differs when a message is routed again after a "
                "crash; use received_at"
            )
    if not expression.deterministic():  # type: ignore[attr-defined]
        raise HooksError(
            f"{location}: it is nondeterministic, so a message that is routed again after a crash would "
            "differ; remove rand, uuid and similar functions"
        )


def _operators(plan: Plan) -> Iterator[str]:
    yield kind(plan)
    for child in members(plan.children()):
        yield from _operators(child)


def _runs_python(operator: str) -> bool:
    return any(word in operator for word in ("Python", "Pandas", "Arrow"))


class _Guard:
    """Walks a hook's plan from its output down to its input."""

    def __init__(self, before: DataFrame, location: str, source: int) -> None:
        self._spark = before.sparkSession
        self._location = location
        self._source = source
        self._ends_at = analyzed(before).canonicalized()

    def rebuilt(self, plan: Plan) -> Plan:
        """The plan with the bypass added to each filter."""
        if self._is_start(plan):
            return plan
        name = kind(plan)
        if name != "View":  # a view's expressions are checked in its child
            for expression in members(plan.expressions()):
                reject_functions(expression, self._location)
        if name == "Join":
            left, right = self.rebuilt_side(plan), plan.right()
            return plan.withNewChildren(sequence(self._spark, [left, right]))
        if name == "Filter":
            return self._filter(plan)
        if name not in _PLAIN:
            raise HooksError(f"{self._location}: it {self._reason(name)}")
        return plan.withNewChildren(sequence(self._spark, [self.rebuilt(plan.children().apply(0))]))

    def rebuilt_side(self, join: Plan) -> Plan:
        """Validate a join and rebuild its left side, which must be the messages."""
        if not str(join.joinType().toString()) == "LeftOuter":
            raise HooksError(
                f"{self._location}: it has a join that is not LEFT JOIN; messages without a match would be lost, "
                "probes too: use LEFT JOIN, then WHERE"
            )
        if join.right().isStreaming():
            raise HooksError(
                f"{self._location}: it joins messages with messages; only static lookups can be joined"
            )
        if self._source not in [number for numbers in attributes(join.left()).values() for number in numbers]:
            raise HooksError(f"{self._location}: messages must be on the left side of a LEFT JOIN")
        return self.rebuilt(join.left())

    def _filter(self, plan: Plan) -> Plan:
        child = self.rebuilt(plan.child())
        found = [one for one in members(plan.child().output()) if one.exprId().id() == self._source]
        if not found:
            raise HooksError(f"{self._location}: a filter comes after {SOURCE} was dropped; keep that column")
        jvm = self._spark._jvm
        expressions = jvm.org.apache.spark.sql.catalyst.expressions  # type: ignore[union-attr]
        at = found[0].dataType().fieldIndex("passes_by")
        passes_by = expressions.GetStructField(found[0], at, jvm.scala.Option.empty())  # type: ignore[union-attr]
        condition = expressions.Or(passes_by, plan.condition())
        return jvm.org.apache.spark.sql.catalyst.plans.logical.Filter(condition, child)  # type: ignore[union-attr]

    def _is_start(self, plan: Plan) -> bool:
        return bool(plan.canonicalized().equals(self._ends_at))

    def _reason(self, name: str) -> str:
        if _runs_python(name):
            return _PYTHON
        return _REASONS.get(name, f"uses the unsupported operator {name}; use select, where and LEFT JOIN")
