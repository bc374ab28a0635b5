"""Candidates: one row for each (message, filter that may have a route)."""

from __future__ import annotations

from collections.abc import Sequence

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.columns.caching import built_once
from routing.columns.candidates import candidate_of_shape, candidates_of_shapes, split_shapes
from sluicemq.formats.message_table import ROUTES_DDL
from sluicemq.formats.topics import Shape

_HIT_DDL = ROUTES_DDL.removeprefix("array<").removesuffix(">")


def explode_candidates(publishes: DataFrame, shapes: Sequence[Shape]) -> DataFrame:
    """Expand topic, hits → topic, filter, route_key, hit_kind, node. Drops `hits` and keeps the other columns.

    Each message yields a row for its topic, one per shape (with a null filter if the topic does not fit), and one per
    in-band route. An in-band row has a kind, a node and a null route key, so the join passes it through; the others
    have a null node. A route that is both in-band and in the table can yield a duplicate, which the consumer drops.
    """
    split, found, unpacked = _columns(frozenset(shapes), tuple(publishes.columns))
    # A separate column: Spark does not eliminate common subexpressions in an explode, and would split once per level.
    return publishes.withColumn("levels", split).withColumn("found", found).select(*unpacked)


@built_once
def _columns(shapes: frozenset[Shape], names: tuple[str, ...]) -> tuple[Column, Column, list[Column]]:
    compiled, generic = split_shapes(list(shapes))
    topic, levels, found = F.col("topic"), F.col("levels"), F.col("found")
    keys = [topic, *(candidate_of_shape(topic, levels, shape) for shape in compiled)]
    candidates = [F.array(*map(_candidate, keys))]
    if generic:
        candidates.append(F.transform(candidates_of_shapes(topic, levels, generic), _candidate))
    hits = F.coalesce("hits", F.array().cast(ROUTES_DDL))
    unpacked = [
        *(F.col(name) for name in names if name != "hits"),
        found["filter"].alias("filter"),
        F.when(found["node"].isNull(), found["filter"]).alias("route_key"),
        found["kind"].alias("hit_kind"),
        found["node"].alias("node"),
    ]
    return F.split(topic, "/"), F.explode(F.concat(*candidates, hits)), unpacked


def _candidate(key: Column) -> Column:
    """A candidate typed as a hit without a node, so that one explode handles both."""
    nothing = F.lit(None).cast("string")
    return F.struct(key.alias("filter"), nothing.alias("kind"), nothing.alias("node")).cast(_HIT_DDL)
