"""Validates a hook's plan.

A hook is a chain of projections, filters and left joins to static tables: one row in, at most one row out, in the same
task, in order. Everything else is rejected. Per-message Python would slow real-time mode; a shuffle or state would
break ordering and the drain barrier; a nondeterministic expression would change a message that is
routed again after a crash.
"""

from collections.abc import Iterator

from pyspark.sql import DataFrame

from routing.errors import HooksError
from routing.hooks.analysis import Plan, analyzed, attributes, kind, members, operators_above
from routing.hooks.messages import SOURCE

_PLAIN = {"Project", "Filter", "SubqueryAlias", "View", "ResolvedHint"}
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


def validate_plan(before: DataFrame, after: DataFrame, location: str) -> None:
    """Validate a transformation.

    Args:
        before: The hook's input.
        after: Its output.
        location: Where the hook is defined, for errors.

    Raises:
        HooksError: The plan has an unsupported operator or expression.
    """
    source = attributes(analyzed(before))[SOURCE]
    plan = analyzed(after)
    if attributes(plan).get(SOURCE) != source:
        # Python operators assign new expression ids. Report that cause instead of the symptom.
        if any(_runs_python(name) for name in _operators(plan)):
            raise HooksError(f"{location}: it {_PYTHON}")
        raise HooksError(
            f"{location}: the column {SOURCE} is missing or was changed; pass it through unchanged"
        )
    *operators, start = operators_above(before, after)
    for operator in operators:
        _validate_operator(operator, source[0], location)
    if attributes(start).get(SOURCE) != source:
        raise HooksError(f"{location}: it must read from messages")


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
                f"{location}: it raises an error, which would fail the hook; filter with WHERE instead"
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


def _validate_operator(plan: Plan, source: int, location: str) -> None:
    name = kind(plan)
    if name != "View":  # a view's expressions are checked in its child
        for expression in members(plan.expressions()):
            reject_functions(expression, location)
    if name == "Join":
        _validate_join(plan, source, location)
    elif _runs_python(name):
        raise HooksError(f"{location}: it {_PYTHON}")
    elif name not in _PLAIN:
        reason = _REASONS.get(name, f"uses the unsupported operator {name}; use select, where and LEFT JOIN")
        raise HooksError(f"{location}: it {reason}")


def _validate_join(join: Plan, source: int, location: str) -> None:
    if str(join.joinType().toString()) != "LeftOuter":
        raise HooksError(
            f"{location}: it has a join that is not LEFT JOIN; messages without a match would be lost, "
            "probes too: use LEFT JOIN, then WHERE"
        )
    if join.right().isStreaming():
        raise HooksError(f"{location}: it joins messages with messages; only static lookups can be joined")
    if source not in attributes(join.left()).get(SOURCE, ()):
        raise HooksError(f"{location}: messages must be on the left side of a LEFT JOIN")
