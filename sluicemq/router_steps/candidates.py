"""Candidates: one row for each (message, filter that may have a route)."""

from collections.abc import Sequence
from typing import NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.message_table import ROUTES_DDL
from sluicemq.formats.topics import Shape
from sluicemq.router_steps.columns.caching import built_once
from sluicemq.router_steps.columns.candidates import (
    candidate_of_shape,
    fitting_shapes,
    generic_candidate,
    split_shapes,
)
from sluicemq.router_steps.columns.row_by_row import row_by_row


def shapes_of_routes(routes: DataFrame) -> list[Shape]:
    """The distinct shapes of a route table, sorted. Reads the table."""
    found = routes.where("shape is not null").select("shape").distinct().collect()
    return [Shape.parse(text) for text in sorted(row.shape for row in found)]


def explode_candidates(publishes: DataFrame, shapes: Sequence[Shape]) -> DataFrame:
    """Expand topic, hits → topic, filter, route_key, hit_kind, node. Drops `hits` and keeps the other columns.

    Each message yields a row for its topic, one per shape that fits the topic, and one per
    in-band route. An in-band row has a kind, a node and a null route key, so the join passes it through; the others
    have a null node. A route that is both in-band and in the table can yield a duplicate, which the consumer drops.

    The rows are made one at a time.
    """
    columns = _columns(frozenset(shapes))
    kept = [name for name in publishes.columns if name != "hits"]
    # Separate columns, so that they are computed once and by generated code. The generator is interpreted.
    listed = publishes.withColumn("levels", columns.levels).withColumn("found", columns.found)
    return listed.select("*", columns.generator).select(*kept, *columns.unpacked)


@built_once
def route_key() -> Column:
    """A candidate's `route_key` from its other columns. A join on this spares the plan a copy of each row."""
    return F.when(F.col("node").isNull(), F.col("filter"))


class _Columns(NamedTuple):
    levels: Column
    found: Column
    generator: Column
    unpacked: list[Column]


@built_once
def _columns(shapes: frozenset[Shape]) -> _Columns:
    compiled, generic = split_shapes(list(shapes))
    topic, levels, filter, node = map(F.col, ("topic", "levels", "filter", "node"))
    keys = [topic, *(candidate_of_shape(topic, levels, shape) for shape in compiled)]
    hits = F.coalesce("hits", F.array().cast(ROUTES_DDL))
    found = F.concat(F.array_remove(F.array(*map(_candidate, keys)), _candidate(F.lit(None))), hits)
    if generic:
        # Their keys are made after the generator, because an array would hold the topic once for each shape.
        nothing = F.lit(None)
        shape = F.col("shape")
        found = F.concat(
            F.transform(found, lambda route: F.struct(route.alias("route"), nothing.alias("shape"))),
            F.transform(
                fitting_shapes(topic, levels, generic),
                lambda shape: F.struct(nothing.alias("route"), shape.alias("shape")),
            ),
        )
        generator = F.inline(row_by_row("found"))
        kind = F.col("route.kind")
        node = F.col("route.node")
        filter = F.when(shape.isNull(), F.col("route.filter")).otherwise(generic_candidate(levels, shape))
    else:
        generator = F.inline(row_by_row("found")).alias("filter", "hit_kind", "node")
        kind = F.col("hit_kind")
    unpacked = {"filter": filter, "route_key": F.when(node.isNull(), filter), "hit_kind": kind, "node": node}
    return _Columns(
        F.split(topic, "/"), found, generator, [column.alias(name) for name, column in unpacked.items()]
    )


def _candidate(key: Column) -> Column:
    """A candidate typed as a hit without a node, so that one generator handles both."""
    nothing = F.lit(None).cast("string")
    return F.struct(key.cast("string").alias("filter"), nothing.alias("kind"), nothing.alias("node"))
