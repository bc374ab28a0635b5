"""The building blocks of the generated SQL."""

from __future__ import annotations

import json
import re

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.kinds import ddl

ERRORS = T.ArrayType(T.StructType().add("field", T.StringType()).add("reason", T.StringType()))
NO_ERRORS = f"CAST(array() AS {ERRORS.simpleString()})"
NO_TEXT = "CAST(NULL AS string)"


def result_type(kind: T.DataType) -> T.StructType:
    """A struct of `data` and `errors`."""
    return T.StructType().add("data", kind).add("errors", ERRORS)


def literal(text: str) -> str:
    """A string constant that means the same under any parser setting, and that variable substitution leaves alone."""
    is_safe = not re.search(r"['\\$]|\"\"", text) and text.isprintable()
    return f"'{text}'" if is_safe else f"CAST(X'{text.encode().hex()}' AS STRING)"


def constant(value: object, container: str) -> str:
    """A list or dictionary as a constant of this type. It is one expression, whatever its size."""
    return f"from_json({literal(json.dumps(value))}, {literal(container)})"


def struct(**fields: str) -> str:
    """A struct of these expressions."""
    return "named_struct({})".format(", ".join(f"'{name}', {value}" for name, value in fields.items()))


def error(field: str, reason: str) -> str:
    """An array with one error, from two expressions."""
    return f"array({struct(field=field, reason=reason)})"


def null(kind: str) -> str:
    """A null of this type. In a cast, Spark would take a field's name such as `${x}` for a variable."""
    return f"from_json({NO_TEXT}, {literal(kind)})" if "${" in kind else f"CAST(NULL AS {kind})"


def let(name: str, value: str, body: str) -> str:
    """`body`, in which `name` stands for `value`. Spark would otherwise evaluate each use.

    Only a lambda can name a value, and unlike `transform`, `aggregate` does not copy its result.
    """
    return f"aggregate(array(), {value}, (same, _) -> same, {name} -> {body})"


def typed_let(name: str, kind: T.DataType, value: str, body: str) -> str:
    """Like `let`, for a value of this type, whose fields get the type's names at any depth.

    Spark's analyzer then resolves `value` and `body` in the same passes, instead of one after the other.
    """
    return f"aggregate(array(0), {null(ddl(kind))}, (unset, _) -> {value}, {name} -> {body})"


def parse(text: str, kind: T.DataType) -> str:
    """Null unless the text is exactly one JSON value of this type. Without the envelope, Spark ignores what follows."""
    envelope = f"struct<v:array<{ddl(kind)}>,ended:boolean,bad:string>"
    wrapped = f"""concat('{{"v":[', {text}, '],"ended":true}}')"""
    parsed = f"from_json({wrapped}, {literal(envelope)}, map('columnNameOfCorruptRecord', 'bad'))"
    is_whole = "parsed.bad IS NULL AND parsed.ended AND size(parsed.v) = 1"
    return let("parsed", parsed, f"CASE WHEN {is_whole} THEN parsed.v[0] END")
