"""Candidate keys against the oracle: sluicemq.formats.topics."""

import random

import pytest
from pyspark.sql import SparkSession
from pyspark.sql import functions as F  # noqa: N812

from sluicemq.formats.topics import Shape, candidate_keys, matches, shape_of
from sluicemq.router_steps.columns.candidates import (
    MAX_COMPILED_DEPTH,
    MAX_COMPILED_SHAPES,
    candidate_of_shape,
    fitting_shapes,
    generic_candidate,
    split_shapes,
)

LEVELS = ["", "a", "b", "€", "$x", "a b", "\\", "x" * 40]


def spark_keys(spark: SparkSession, topics: list[str], shapes: list[Shape], compiled: bool) -> list[set[str]]:
    name, levels = F.col("topic"), F.split("topic", "/")
    if compiled:
        keys = F.array_compact(F.array(*(candidate_of_shape(name, levels, shape) for shape in shapes)))
    else:
        keys = F.transform(
            fitting_shapes(name, levels, shapes), lambda shape: generic_candidate(levels, shape)
        )
    rows = spark.createDataFrame([(i, t) for i, t in enumerate(topics)], "i int, topic string")
    found = {row.i: row.k for row in rows.select("i", keys.alias("k")).collect()}
    for keys_of_topic in found.values():
        assert len(set(keys_of_topic)) == len(keys_of_topic)
    return [set(found[i]) for i in range(len(topics))]


@pytest.mark.integration
def test_columns_agree_with_the_oracle(spark: SparkSession) -> None:
    """Planning costs far more than rows do, so all cases are in one DataFrame."""
    rng = random.Random(1)

    def joined(levels):
        return "/".join(rng.choices(levels, k=rng.randint(1, 5)))

    topics = list(filter(None, (joined(LEVELS) for _ in range(500))))
    wanted = ["#", *(joined([*LEVELS, *"+" * 6]) + rng.choice(["", "/#"]) for _ in range(50))]
    shapes = sorted({shape for f in wanted if (shape := shape_of(f))}, key=lambda shape: shape.text)
    expected = [set(list(candidate_keys(t, shapes))[1:]) for t in topics]
    for compiled in (True, False):
        assert spark_keys(spark, topics, shapes, compiled) == expected
    for t, keys in zip(topics, expected, strict=True):
        for f in wanted:
            if shape_of(f) is not None:
                assert (f in keys) == matches(f, t)


@pytest.mark.integration
def test_the_deepest_topic_is_matched(spark: SparkSession) -> None:
    deep = "/" * 65_535
    shapes = [Shape(0, (), True), Shape(2000, tuple(range(1, 2000)), True), Shape(65_536, (3,), False)]
    [keys] = spark_keys(spark, [deep], shapes, compiled=False)
    assert keys == set(list(candidate_keys(deep, shapes))[1:])


def test_many_and_deep_shapes_share_one_expression() -> None:
    few = [Shape(depth, (0,), False) for depth in range(1, 10)]
    assert split_shapes([*few, *few]) == (few, [])
    deep = Shape(MAX_COMPILED_DEPTH + 1, (0,), False)
    assert split_shapes([*few, deep]) == (few, [deep])
    many = [Shape(8, (i, j), tail) for i in range(8) for j in range(i + 1, 8) for tail in (False, True)]
    compiled, generic = split_shapes(many)
    assert len(compiled) == MAX_COMPILED_SHAPES
    assert set(compiled) | set(generic) == set(many)
    assert not set(compiled) & set(generic)
