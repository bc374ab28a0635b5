"""Rebuilds a validated transformation, so that it skips the rows that bypass it and evaluates only in attempts.

Each computed column becomes an attempt. Its failure counts only where a filter, a join or the output needs its value,
so `CASE WHEN … THEN parsed END` is as safe as if the column had been written there.
"""

import itertools
from collections.abc import Collection, Iterator
from functools import reduce
from typing import Any

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.hooks.analysis import Plan, analyzed, column, dataframe, kind, members, operators_above, sequence
from routing.hooks.attempts import attempt, value_of
from routing.hooks.messages import SOURCE

ERROR = "_error"
"""Why the transformation has failed on a row, or null."""
_EQUALITIES = {"EqualTo": Column.__eq__, "EqualNullSafe": Column.eqNullSafe}


def attempted(before: DataFrame, after: DataFrame, changed: Collection[str]) -> DataFrame:
    """A transformation's input and output → `_record`, the changed columns and `_error`.

    Rows that bypass the hook, or on which it fails, pass its filters, and their changed columns mean nothing.
    """
    *operators, start = operators_above(before, after)
    rebuilt = _Rebuilt(dataframe(before.sparkSession, start))
    for operator in reversed(operators):
        match kind(operator):
            case "Project":
                rebuilt.project(operator)
            case "Filter":
                rebuilt.filter(operator.condition())
            case "Join":
                rebuilt.join(operator)
    return rebuilt.output(
        [attribute for attribute in members(analyzed(after).output()) if attribute.name() in changed]
    )


class _Rebuilt:
    """The operators so far. No column is dropped, so the hook's expressions find theirs by expression id."""

    def __init__(self, start: DataFrame) -> None:
        self._frame = start
        self._spark = start.sparkSession
        jvm: Any = self._spark._jvm
        self._catalyst = jvm.org.apache.spark.sql.catalyst
        self._names = (f"_attempt_{number}" for number in itertools.count())
        self._error = F.lit(None).cast("string")
        self._attempts: dict[int, Column] = {}
        """By expression id, the columns that the hook computes."""
        self._definitions: list[Any] = []
        """The same, as aliases of their values."""

    def project(self, plan: Plan) -> None:
        aliases = [expression for expression in members(plan.projectList()) if kind(expression) == "Alias"]
        for alias, result in zip(
            aliases, self._add(*(self._value(alias.child()) for alias in aliases)), strict=True
        ):
            value = analyzed(self._frame.select(value_of(result))).projectList().apply(0).child()
            self._attempts[alias.exprId().id()] = result
            self._definitions.append(alias.withNewChildren(sequence(self._spark, [value])))

    def filter(self, condition: Any) -> None:
        [result] = self._add(self._value(condition))
        self._require(result)
        self._frame = self._frame.where(~self._is_open | result["value"])

    def join(self, plan: Plan) -> None:
        """The message's side of the condition is evaluated before the join, so that its keys remain hash keys."""
        lookup = plan.right().outputSet()
        is_wanted = F.lit(True)
        keys = list[Column]()
        matches = []
        mixed = F.lit(True)
        for part in _conjuncts(plan.condition().get()) if plan.condition().isDefined() else ():
            if part.references().intersect(lookup).isEmpty():
                is_wanted &= self._value(part)
            elif (sides := _sides(part, lookup)) is not None:
                keys.append(self._value(sides[0]).alias(f"key_{len(keys)}"))
                matches.append((_EQUALITIES[kind(part)], column(self._spark, sides[1])))
            else:
                mixed &= self._value(part)
        [left] = self._add(F.when(is_wanted, F.struct(F.lit(True), *keys)))
        self._require(left)
        # A pair on which the rest fails is joined, so that its failure shows afterwards.
        rest = attempt(self._spark, F.coalesce(mixed, F.lit(False)), self._is_open)
        condition = reduce(
            Column.__and__,
            (equals(left["value"][f"key_{at}"], key) for at, (equals, key) in enumerate(matches)),
            left["value"].isNotNull() & F.coalesce(rest["value"], F.lit(True)),
        )
        is_joined = next(self._names)
        right = dataframe(self._spark, plan.right()).select("*", F.lit(True).alias(is_joined))
        self._frame = self._frame.join(right, condition, how="left_outer")
        self._require(*self._add(F.when(F.col(is_joined), mixed)))

    def output(self, attributes: list[Any]) -> DataFrame:
        columns = []
        for attribute in attributes:
            if (result := self._attempts.get(attribute.exprId().id())) is None:
                columns.append(column(self._spark, attribute))
            else:
                self._require(result)
                columns.append(result["value"].alias(attribute.name()))
        return self._frame.select(SOURCE, *columns, self._error.alias(ERROR))

    @property
    def _is_open(self) -> Column:
        return ~F.col(SOURCE)["passes_by"] & self._error.isNull()

    def _add(self, *values: Column) -> list[Column]:
        named = {next(self._names): attempt(self._spark, value, self._is_open) for value in values}
        self._frame = self._frame.select("*", *(result.alias(name) for name, result in named.items()))
        return list(map(F.col, named))

    def _require(self, result: Column) -> None:
        self._error = F.coalesce(self._error, result["error"])

    def _value(self, expression: Any) -> Column:
        """The expression, with the computed columns in it replaced by their attempts' values."""
        helper = getattr(getattr(self._catalyst.optimizer, "CollapseProject$"), "MODULE$")
        definitions = helper.getAliasMap(sequence(self._spark, self._definitions))
        return column(self._spark, helper.replaceAlias(expression, definitions))


def _conjuncts(condition: Any) -> Iterator[Any]:
    if kind(condition) != "And":
        yield condition
        return
    for child in members(condition.children()):
        yield from _conjuncts(child)


def _sides(condition: Any, lookup: Any) -> tuple[Any, Any] | None:
    """The message's and the lookup's side, if the condition is an equality between them."""
    if kind(condition) in _EQUALITIES:
        for ours, theirs in itertools.permutations(members(condition.children())):
            if ours.references().intersect(lookup).isEmpty() and theirs.references().subsetOf(lookup):
                return ours, theirs
    return None
