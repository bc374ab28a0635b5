"""Removes in-band routes from records for a replay."""

from collections.abc import Collection

from pyspark.sql import DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import HEADERS_DDL, in_band_routes, single_routes
from sluicemq.formats import headers as h
from sluicemq.router_steps.columns.headers import publisher_headers


def drop_in_band(records: DataFrame, filters: Collection[str] | None = None) -> DataFrame:
    """Remove in-band routes from `headers`, keeping all rows and other columns.

    A malformed `routes` header stays unchanged; the router ignores it. Lists of recipients become single routes,
    because they suit only the partition count of their own cluster.

    Args:
        records: From Spark's Kafka source with `includeHeaders`, or the archive.
        filters: The filters whose routes are removed; None for all.
    """
    headers = F.col("headers")
    hits = in_band_routes(headers)
    if filters is None:
        changed = publisher_headers(headers)
    else:
        names = F.array(*map(F.lit, sorted(filters))).cast("array<string>")
        kept = F.filter(hits, lambda hit: ~F.coalesce(F.array_contains(names, hit["filter"]), F.lit(False)))
        header = F.struct(
            F.lit(h.ROUTES).alias("key"), F.to_json(single_routes(kept)).cast("binary").alias("value")
        )
        last = F.when(F.size(kept) > 0, F.array(header)).otherwise(F.array().cast(HEADERS_DDL))
        changed = F.concat(publisher_headers(headers), last.cast(HEADERS_DDL))
    return records.withColumn("headers", F.when(hits.isNotNull(), changed).otherwise(headers))
