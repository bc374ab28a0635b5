"""Candidate keys: for a topic, the one filter of each shape that can match it (sluicemq.formats.topics.candidate_keys).

Typical systems have a few shapes of moderate depth. Each gets its own expression, which compiles to Java code. Any
others share one generic expression over a literal array of shapes: interpreted and slower, but with few bytes each.
"""

import json
from collections.abc import Sequence

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.topics import Shape

MAX_COMPILED_SHAPES = 32
"""Each costs a few hundred bytes of Java code in one method, and the JVM compiles no method beyond 8,000."""
MAX_COMPILED_DEPTH = 16
"""An expression's size is proportional to its shape's depth."""

_SHAPES_DDL = "array<struct<depth:int,plus:array<bigint>,tail:boolean,leading:boolean>>"
_WORD_BITS = 63  # of a positive bigint


def split_shapes(shapes: Sequence[Shape]) -> tuple[list[Shape], list[Shape]]:
    """Split the distinct shapes into (compiled, generic): those with their own expression, and the rest."""
    ordered = sorted(set(shapes), key=lambda shape: (shape.depth, shape.plus, shape.tail))
    compiled = [shape for shape in ordered if shape.depth <= MAX_COMPILED_DEPTH][:MAX_COMPILED_SHAPES]
    chosen = set(compiled)
    return compiled, [shape for shape in ordered if shape not in chosen]


def is_unlisted(topic: Column) -> Column:
    """Whether no leading wildcard matches a topic: it begins with `$` [MQTT-4.7.2-1], or it is a probe's key."""
    return F.startswith(topic, F.lit("$")) | F.startswith(topic, F.lit(PROBE_KEY[0]))


def candidate_of_shape(topic: Column, levels: Column, shape: Shape) -> Column:
    """The one filter of a shape that matches a topic; null where none can.

    Args:
        topic: The topic name, a string.
        levels: Its levels, an array of strings.
        shape: The shape, a literal in the plan.
    """
    parts = [
        F.lit("+") if position in shape.plus else F.get(levels, F.lit(position))
        for position in range(shape.depth)
    ]
    if shape.tail:
        parts.append(F.lit("#"))
    fits = F.size(levels) >= shape.depth if shape.tail else F.size(levels) == shape.depth
    if shape.leading_wildcard:
        fits = fits & ~is_unlisted(topic)
    return F.when(fits, F.concat_ws("/", *parts))


def fitting_shapes(topic: Column, levels: Column, shapes: Sequence[Shape]) -> Column:
    """The shapes that have a filter which matches a topic: an array of arguments for `generic_candidate`."""
    rows = [
        {
            "depth": shape.depth,
            "plus": _bitmap(shape.plus),
            "tail": shape.tail,
            "leading": shape.leading_wildcard,
        }
        for shape in shapes
    ]
    # One literal, which the optimizer parses. An expression for each of thousands of shapes takes minutes to plan.
    table = F.from_json(F.lit(json.dumps(rows, separators=(",", ":"))), _SHAPES_DDL)
    depth = F.size(levels)

    def fits(shape: Column) -> Column:
        enough = (depth == shape["depth"]) | (shape["tail"] & (depth > shape["depth"]))
        return enough & ~(shape["leading"] & is_unlisted(topic))

    return F.filter(table, fits)


def generic_candidate(levels: Column, shape: Column) -> Column:
    """The filter that matches a topic with these levels, for one of its `fitting_shapes`."""

    def level_or_plus(level: Column, position: Column) -> Column:
        word = F.get(shape["plus"], (position / _WORD_BITS).cast("int"))
        return F.when(F.bit_get(word, position % _WORD_BITS) == 1, "+").otherwise(level)

    head = F.transform(F.slice(levels, F.lit(1), shape["depth"]), level_or_plus)
    return F.concat_ws("/", head, F.when(shape["tail"], F.lit("#")))


def _bitmap(positions: Sequence[int]) -> list[int]:
    words = [0] * (max(positions, default=-1) // _WORD_BITS + 1)
    for position in positions:
        words[position // _WORD_BITS] |= 1 << position % _WORD_BITS
    return words
