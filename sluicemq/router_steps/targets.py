"""Targets: which nodes and clients get a message, from the route table and from the message's own in-band routes."""

from collections.abc import Collection, Mapping, Sequence

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.contracts.probe_record import PROBE_KIND
from sluicemq.contracts.route_table import APPSHARE, KAFKA, NODE, NODE0, PERSISTED, SHARE
from sluicemq.formats.topics import Shape
from sluicemq.router_steps.candidates import explode_candidates, route_key
from sluicemq.router_steps.columns.caching import built_once
from sluicemq.router_steps.columns.fences import check_fence
from sluicemq.router_steps.columns.headers import is_acknowledged, is_retained, probing_node
from sluicemq.router_steps.columns.row_by_row import interpreted

_TABLE_COLUMNS = ("table_partition", "table_version")
_COMPARED_HITS = 8
"""For some seconds after a rollover, new routes are both in the table and in-band. Comparing a few spares Kafka and
the consumers a second copy of each message; comparing thousands would take quadratic time."""


def find_targets(
    messages: DataFrame,
    routes: DataFrame,
    shapes: Sequence[Shape],
    kafka_topics: Collection[str] = (),
    fences_from: Mapping[int, int] | None = None,
) -> DataFrame:
    """`explode_candidates`, then `join_routes`: the result of `read_publishes` → the input of `address_records`."""
    candidates = explode_candidates(messages.withColumn("few_hits", _few_hits()), shapes)
    return join_routes(candidates, routes, kafka_topics, fences_from, "few_hits", route_key())


@built_once
def _few_hits() -> Column:
    return F.when(F.size("hits") <= _COMPARED_HITS, F.col("hits"))


def join_routes(
    candidates: DataFrame,
    routes: DataFrame,
    kafka_topics: Collection[str] = (),
    fences_from: Mapping[int, int] | None = None,
    in_band: str | None = None,
    key: Column | None = None,
) -> DataFrame:
    """Join with the routes: route_key, hit_kind, node, headers → node, kind, table_partition, table_version.

    A candidate yields one row per route with its key that gets the message (`gets_record`). An in-band route passes
    through under the same rule. A probe is answered to the node that sent it. Drops `route_key` and `hit_kind`.

    Args:
        candidates: The result of `explode_candidates`.
        routes: The route table (sluicemq.contracts.route_table); broadcast, so it must fit each executor.
        kafka_topics: External topics that rules write to.
        fences_from: As in `check_fence`; None ignores fences.
        in_band: A column with the message's in-band routes, or null. The table's routes among them are left out.
        key: Replaces the column `route_key`.
    """
    table = F.broadcast(routes.select(*_table_columns()))
    has_key = (F.col("route_key") if key is None else key) == F.col("table_key")
    joined = candidates.join(table, on=has_key & _one_at_a_time(), how="left_outer")
    if fences_from is not None:
        joined = joined.where(check_fence(fences_from))
    targets = joined.select(*_target_columns(tuple(candidates.columns), in_band))
    return targets.where(_is_taken(frozenset(kafka_topics)))


@built_once
def _one_at_a_time() -> Column:
    """True for every route. It uses both sides, so that its interpreted part stays in the join."""
    return F.col("table_kind").isNotNull() | (F.size(interpreted(F.array("node"))) > 0)


@built_once
def _table_columns() -> list[Column]:
    renamed = F.col("node").alias("table_node"), F.col("kind").alias("table_kind")
    return [F.col("route_key").alias("table_key"), *renamed, *map(F.col, _TABLE_COLUMNS)]


@built_once
def _target_columns(names: tuple[str, ...], in_band: str | None) -> list[Column]:
    is_hit = F.col("node").isNotNull()
    # Only the table answers probes.
    hit_kind = F.nullif(F.col("hit_kind"), F.lit(PROBE_KIND))
    kind = F.when(is_hit, hit_kind).otherwise(F.col("table_kind"))
    answers = F.when(F.col("table_kind") == PROBE_KIND, probing_node(F.col("headers")))
    node = F.coalesce(F.col("node"), F.col("table_node"), answers)
    if in_band is not None:
        found = F.struct("filter", F.col("table_kind").alias("kind"), F.col("table_node").alias("node"))
        is_repeated = F.col("table_node").isNotNull() & F.array_contains(in_band, found)
        node = F.when(~is_repeated.eqNullSafe(True), node)
    # A generator of at most one row, because Spark moves later filters below a plain projection. They would repeat
    # these two expressions sixteen times, in the plan and for each message.
    is_routed = is_hit | F.col("table_kind").isNotNull()
    target = F.inline(F.when(is_routed, F.array(F.struct(node.alias("node"), kind.alias("kind")))))
    kept = (F.col(name) for name in names if name not in ("route_key", "hit_kind", "node"))
    return [*kept, target, *map(F.col, _TABLE_COLUMNS)]


@built_once
def _is_taken(kafka_topics: frozenset[str]) -> Column:
    is_taken = takes(F.col("kind"), is_acknowledged(F.col("headers")))
    is_taken = is_taken | ((F.col("kind") == NODE0) & is_retained(F.col("headers")))
    if kafka_topics:
        # Any producer to `tbmq.msg.all` can forge in-band routes, so allow only topics that a rule names.
        is_taken = is_taken | ((F.col("kind") == KAFKA) & F.col("node").isin(*sorted(kafka_topics)))
    return F.col("node").isNotNull() & is_taken


def takes(kind: Column, acknowledged: Column) -> Column:
    """Whether a route kind delivers a message, as in sluicemq.contracts.route_table.takes. The probe row accepts all.

    Args:
        kind: The route's kind.
        acknowledged: Whether the message has QoS 1 or 2. Evaluated only for kinds that depend on it, never for `node`.
    """
    is_persisted = kind.isin(*PERSISTED)
    by_qos = F.when(is_persisted, acknowledged).when(kind == NODE0, ~acknowledged)
    return kind.isin(NODE, PROBE_KIND, SHARE, APPSHARE) | F.coalesce(by_qos, F.lit(False))
