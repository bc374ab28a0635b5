"""Literals and named intermediate results for generated SQL."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator

from pyspark.sql import DataFrame

_NAME = re.compile(r"\b_sluicemq_\d+\b")


def literal(text: str) -> str:
    """A string constant that means the same under any parser setting, and that variable substitution leaves alone."""
    is_plain = re.fullmatch(r"[\w .,:+\[\]-]*", text, re.ASCII) and not _NAME.search(text)
    return f"'{text}'" if is_plain else f"CAST(X'{text.encode().hex()}' AS STRING)"


class Scope:
    """Names for expressions that are used several times. Spark would otherwise evaluate each use."""

    def __init__(self, numbers: Iterator[int] | None = None) -> None:
        self._numbers = numbers or itertools.count()
        self._stages: list[dict[str, str]] = []
        """Expressions by name; each uses only the names of earlier stages."""
        self._stage_of: dict[str, int] = {}

    def variable(self) -> str:
        """A new name."""
        return f"_sluicemq_{next(self._numbers)}"

    def bind(self, expression: str) -> str:
        """Name an expression."""
        if _NAME.fullmatch(expression):
            return expression
        stage = 1 + max((self._stage_of.get(name, -1) for name in _NAME.findall(expression)), default=-1)
        if stage == len(self._stages):
            self._stages.append({})
        name = self.variable()
        self._stages[stage][name], self._stage_of[name] = expression, stage
        return name

    def inner(self) -> Scope:
        """The scope of a lambda's body."""
        return Scope(self._numbers)

    def add_columns(self, rows: DataFrame) -> DataFrame:
        """Evaluate the expressions as columns, and forget them."""
        for stage in self._stages:
            rows = rows.selectExpr("*", *(f"{expression} AS {name}" for name, expression in stage.items()))
        self._stages, self._stage_of = [], {}
        return rows

    def enclose(self, result: str) -> str:
        """One expression that evaluates the named ones and then `result`. SQL binds a name only in a lambda."""
        variables = [self.variable() for _ in self._stages]

        def qualified(expression: str) -> str:
            return _NAME.sub(
                lambda name: (
                    f"{variables[self._stage_of[name[0]]]}.{name[0][1:]}"
                    if name[0] in self._stage_of
                    else name[0]
                ),
                expression,
            )

        result = qualified(result)
        for variable, stage in reversed(list(zip(variables, self._stages, strict=True))):
            fields = ", ".join(f"'{name[1:]}', {qualified(expression)}" for name, expression in stage.items())
            result = f"transform(array(named_struct({fields})), {variable} -> {result})[0]"
        return result
