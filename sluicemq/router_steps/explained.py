"""Explains who would receive a message and why, using the router's own join."""

from collections.abc import Sequence

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.header_values import header_number, header_text
from sluicemq.columns.headers import listed_targets
from sluicemq.contracts.route_table import NODE, NODE0
from sluicemq.formats import headers as h
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.formats.topics import Shape
from sluicemq.router_steps.candidates import explode_candidates
from sluicemq.router_steps.columns.headers import is_acknowledged
from sluicemq.router_steps.publishes import read_publishes
from sluicemq.router_steps.targets import join_routes, takes

TABLE, ASSUMED, IN_BAND = "table", "assumed", "in-band"
"""Where a route comes from: the subscription table; what-if changes to it; the message's own header."""


def explain_targets(records: DataFrame, routes: DataFrame, shapes: Sequence[Shape]) -> DataFrame:
    """List the targets of messages: one row per (message, filter, kind, target).

    → partition, offset, topic, publisher, published_qos, filter, kind, target, origin, table_partition, table_version.

    A route that is both in the table and in-band yields one row, with the table as its origin. `node0` is reported as
    `node`, since both deliver a matching message alike. Messages without recipients have no row.

    Args:
        records: From Spark's Kafka source with `includeHeaders`, or the archive. Probes are not filtered out.
        routes: The route table (sluicemq.contracts.route_table).
        shapes: The filter shapes to match.
    """
    found = join_routes(
        explode_candidates(read_publishes(records, limit=LARGEST_RECORD_BYTES), shapes), routes
    )
    headers = F.col("headers")
    message = ["partition", "offset", "topic", "publisher", "published_qos"]
    delivering = found.where(takes(F.col("kind"), is_acknowledged(headers)))
    named = delivering.select(
        "partition",
        "offset",
        "topic",
        header_text(headers, h.CLIENT_ID).alias("publisher"),
        F.coalesce(header_number(headers, h.QOS, 2).cast("int"), F.lit(0)).alias("published_qos"),
        "filter",
        _lane("kind").alias("kind"),
        F.explode(listed_targets(F.col("node"))).alias("target"),
        "table_partition",
        "table_version",
    )
    # `max` ignores nulls, so a table route takes precedence over an in-band one.
    once = named.groupBy(*message, "filter", "kind", "target").agg(
        F.max("table_partition").alias("table_partition"), F.max("table_version").alias("table_version")
    )
    origin = F.when(F.col("table_partition").isNull(), IN_BAND).when(F.col("table_version").isNull(), ASSUMED)
    return once.select(
        *message,
        "filter",
        "kind",
        "target",
        origin.otherwise(TABLE).alias("origin"),
        "table_partition",
        "table_version",
    )


def explain_clients(targets: DataFrame, subscriptions: DataFrame) -> DataFrame:
    """Resolve targets to clients: one row per (message, filter, target, client), or one without a client.

    → the columns of `explain_targets`, then client_id, share_group, qos, no_local.

    * `client_id` is null if no subscription explains the target, as for an in-band route newer than the table.
    * `qos` is the delivery QoS: the lower of the published and the granted QoS.
    * Every member of a share group has a row, although only one would receive the message. A client with several
      matching filters has a row for each, but would receive one message.
    * A No Local subscriber has no row for its own messages.

    Args:
        targets: The result of `explain_targets`.
        subscriptions: sluicemq.formats.message_table.SUBSCRIPTIONS_TABLE_DDL, at the same position as the routes.
    """
    holders = subscriptions.select(
        F.col("filter").alias("held_filter"),
        F.explode("routes").alias("route"),
        "client_id",
        "share_group",
        F.col("qos").alias("granted"),
        "no_local",
    )
    kind = F.col("route")["kind"]
    is_own = F.col("no_local") & (F.col("client_id") == F.col("publisher"))
    is_holder = (
        (F.col("held_filter") == F.col("filter"))
        & (_lane(kind) == F.col("kind"))
        & (F.col("route")["node"] == F.col("target"))
        & takes(kind, F.col("published_qos") > 0)
        & ~F.coalesce(is_own, F.lit(False))
    )
    return targets.join(holders, on=is_holder, how="left_outer").select(
        *targets.columns,
        "client_id",
        "share_group",
        F.when(F.col("granted").isNotNull(), F.least("published_qos", "granted")).alias("qos"),
        "no_local",
    )


def _lane(kind: Column | str) -> Column:
    """The route kind, with `node0` mapped to `node`."""
    column = F.col(kind) if isinstance(kind, str) else kind
    return F.when(column == NODE0, NODE).otherwise(column)
