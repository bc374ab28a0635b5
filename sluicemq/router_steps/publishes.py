"""Decodes the parts of a `tbmq.msg.all` record that routing needs."""

from collections.abc import Sequence

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import header_bytes, in_band_routes, known_headers
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES, MAX_ROUTED_RECORD_BYTES
from sluicemq.formats.topics import MAX_TOPIC_BYTES
from sluicemq.router_steps.columns.caching import built_once
from sluicemq.router_steps.columns.headers import publisher_headers

_OVERHEAD_BYTES = 4096
"""Allowance for Kafka's batch and record framing, the id and probe answer headers; they take a few hundred bytes."""


def read_publishes(
    records: DataFrame,
    exact_guard: bool = False,
    kept: Sequence[str] = (),
    limit: int = MAX_ROUTED_RECORD_BYTES,
) -> DataFrame:
    """Decode records: key, value, headers, partition, offset → topic, value, headers, partition, offset, hits.

    Drops records with a null, empty or malformed key, and those that would be too large with a filter, an id and a
    client id added (I11). Null values and headers become empty.

    Args:
        records: From Spark's Kafka source with `includeHeaders`.
        exact_guard: Count the headers too, at a cost for every message. With the topic settings in the contracts, only
            a record compressed by a third-party producer can be too large.
        kept: Source columns to pass through.
        limit: The largest record that the destination topics accept, in bytes.
    """
    filled, has_topic, decoded = _columns()
    return (
        records.select(*filled, *kept)
        .where(has_topic)
        .where(has_room(exact_guard, limit))
        .select(*decoded, *kept)
    )


@built_once
def _columns() -> tuple[list[Column], Column, list[Column]]:
    topic = F.col("key").cast("string")
    headers = F.col("headers")
    position = F.col("partition"), F.col("offset")
    value = F.coalesce(F.col("value"), F.lit(b""))
    filled = [F.col("key"), value.alias("value"), known_headers(headers).alias("headers"), *position]
    is_topic = F.col("key").isNotNull() & (F.octet_length("key") > 0) & F.is_valid_utf8(topic)
    decoded = [
        topic.alias("topic"),
        F.col("value"),
        publisher_headers(headers).alias("headers"),
        *position,
        in_band_routes(headers).alias("hits"),
    ]
    return filled, is_topic & (F.octet_length("key") <= MAX_TOPIC_BYTES), decoded


@built_once
def has_room(exact_guard: bool, limit: int = MAX_ROUTED_RECORD_BYTES) -> Column:
    """Whether a row (value, headers) still fits Kafka with all that routing adds to it (I11)."""
    # The topic's header, the filter's header, and a client id as the key, each as long as a topic may be.
    room = min(limit, LARGEST_RECORD_BYTES) - 3 * MAX_TOPIC_BYTES - _OVERHEAD_BYTES
    taken = F.octet_length("value").cast("bigint")
    if exact_guard:
        taken = taken + header_bytes(F.col("headers"))
    return taken <= room
