"""Finds a struct's fields in `parts`, which is a JSON object as a map of texts."""

from __future__ import annotations

from collections import Counter

from pyspark.sql import types as T  # noqa: N812 - the conventional alias

from sluicemq.spark.payloads.sql import literal, struct, typed_let

NO_FIELD = "no field of the schema"
SPELLING = "name string, exact string, lowered string, any_case boolean"

_COMMA = "\0\1"
"""Stands for a comma in a key. The keys are joined by commas, because Spark searches that faster than an array."""
_NAMES = T.StructType().add("exact", T.StringType()).add("lowered", T.StringType())


def spellings(kind: T.StructType) -> list[dict[str, object]]:
    """The `SPELLING` of each field. Names that differ only in letter case must match exactly."""
    keys = [name.replace(",", _COMMA) for name in kind.names]
    counts = Counter(map(str.lower, keys))
    return [
        {"name": name, "exact": key, "lowered": key.lower(), "any_case": counts[key.lower()] == 1}
        for name, key in zip(kind.names, keys, strict=True)
    ]


def with_names(body: str) -> str:
    """`body`, in which the expressions below work."""
    # Reversed, so that the last of a repeated key is found.
    keys = (
        f"concat_ws(',', transform(reverse(map_keys(parts)), name -> replace(name, ',', {literal(_COMMA)})))"
    )
    names = typed_let("joined", T.StringType(), keys, struct(exact="joined", lowered="lower(joined)"))
    return typed_let("names", _NAMES, names, body)


def find_field(field: str, values: str = "parts") -> str:
    """The value for a `SPELLING`, or null. `values` is a map with the keys of `parts`."""
    exact, lowered = (f"find_in_set({field}.{form}, names.{form})" for form in _NAMES.names)
    return (
        f"get(map_values({values}), size(parts) - IF({field}.any_case AND {exact} = 0, {lowered}, {exact}))"
    )


def has_any(lowered: str) -> str:
    """Whether the object has any field, given an array of their `lowered` spellings."""
    return f"(size(parts) > 0 AND exists({lowered}, name -> find_in_set(name, names.lowered) > 0))"
