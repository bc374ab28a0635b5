"""Literals and named intermediate results for generated SQL."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator, Mapping, Sequence

from pyspark.sql import DataFrame

_NAME = re.compile(r"\b_sluicemq_\d+\b")
_MOST_PASSES, _PASSES_PER_STAGE = "spark.sql.analyzer.maxIterations", 10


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
        # Spark Connect analyzes all stages at once, and takes several passes for each.
        needed, conf = _PASSES_PER_STAGE * len(self._stages), rows.sparkSession.conf
        if needed > int(conf.get(_MOST_PASSES) or 0):
            conf.set(_MOST_PASSES, str(needed))
        for stage in self._stages:
            rows = rows.selectExpr("*", *(f"{expression} AS {name}" for name, expression in stage.items()))
        self._stages, self._stage_of = [], {}
        return rows

    def for_each(
        self, function: str, collection: str, parameters: Sequence[str], body: Scope, result: str
    ) -> str:
        """Name `function(collection, parameters -> result)`, where `result` uses the names of the scope `body`.

        A lambda cannot name a value. So each stage is one more call, which passes a struct of the values that are
        still needed to the next. Nesting the stages instead would soon exceed the limit of Spark's analyzer.
        """
        known, lambda_parameters = {name: name for name in parameters}, ", ".join(parameters)
        for number, stage in enumerate(body._stages):
            later = " ".join(
                [result, *(one for stage in body._stages[number + 1 :] for one in stage.values())]
            )
            needed = set(_NAME.findall(later))
            kept = {name: name for name in known if name in needed} | stage
            fields = ", ".join(f"'{name[1:]}', {_qualify(one, known)}" for name, one in kept.items())
            collection = self.bind(
                f"{function}({collection}, ({lambda_parameters}) -> named_struct({fields}))"
            )
            state = self.variable()
            known = {name: f"{state}.{name[1:]}" for name in kept}
            lambda_parameters = f"{state}, _" if function == "transform" else f"_, {state}"
        return self.bind(f"{function}({collection}, ({lambda_parameters}) -> {_qualify(result, known)})")


def _qualify(expression: str, known: Mapping[str, str]) -> str:
    return _NAME.sub(lambda name: known.get(name[0], name[0]), expression)
