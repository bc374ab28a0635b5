"""Hands to the coordinators what only they can finish (sluicemq.contracts.hooked_record).

A message that keeps its topic is delivered at once, because its in-band routes are still the right ones. If a
coordinator has left its RETAIN to the hooks, a copy goes back too. A message on another topic only goes back.
"""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.hooks.messages import ORIGINAL
from routing.hooks.reports import KAFKA_ONLY
from sluicemq.columns.header_values import has_header
from sluicemq.columns.headers import HEADERS_DDL, header
from sluicemq.contracts import retained_record
from sluicemq.contracts.hooked_record import PASSED_PREFIX, PUBLISH, RETAIN, REVIEW_PREFIX, REVIEWED, SETTLE
from sluicemq.contracts.publish_record import RouteHit, routes_header
from sluicemq.contracts.route_table import KAFKA
from sluicemq.contracts.routed_record import RULES
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import ROUTES_DDL
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES, MAX_PUBLISH_RECORD_BYTES
from sluicemq.router_steps.publishes import read_publishes

_PREFIX = "_prefix"


def add_settlements(records: DataFrame, kafka_topic: str) -> DataFrame:
    """Follow each record of `tbmq.msg.all` that is yet to be retained with one that says that it has passed the hooks.

    That one bypasses them, so it reaches `tbmq.msg.hooked` even if the message is dropped. A review's keeps the
    header that names its stored value.
    """
    key = F.col("key")
    is_of_review = F.startswith(key, F.lit(REVIEW_PREFIX.encode()))
    is_message = ~F.startswith(key, F.lit(b"\0"))
    is_awaited = (is_message | is_of_review) & has_header(F.col("headers"), retained_record.ACCEPTED_AT)
    topic = F.when(is_of_review, F.substring(key, F.lit(len(REVIEW_PREFIX) + 1), F.length(key))).otherwise(
        key
    )
    reviewed = F.filter("headers", lambda found: found["key"] == REVIEWED)
    name, route = routes_header([RouteHit(SETTLE, kafka_topic, KAFKA)])
    settlement = F.struct(
        F.concat(F.lit(KAFKA_ONLY.encode()), topic).alias("key"),
        F.lit(b"").alias("value"),
        F.concat(reviewed, F.array(header(name, F.lit(route)))).cast(HEADERS_DDL).alias("headers"),
    )
    rows = F.array(F.struct("key", "value", "headers"), F.when(is_awaited, settlement))
    return records.select(
        F.inline(F.filter(rows, lambda row: row.isNotNull())), "partition", "offset", "timestamp"
    )


def read_with_originals(records: DataFrame, exact_guard: bool) -> DataFrame:
    """Records of `tbmq.msg.all` → the columns that `as_messages` takes.

    A review gets its plain topic. A message that hooks have produced keeps `PASSED_PREFIX`, and so bypasses them.
    """
    key = F.col("key")
    prefix = F.lit("")
    for known in (PASSED_PREFIX, REVIEW_PREFIX):
        prefix = F.when(F.startswith(key, F.lit(known.encode())), known).otherwise(prefix)
    plain = records.withColumns(
        {_PREFIX: prefix, "key": F.substring(key, F.length(prefix) + 1, F.length(key))}
    )
    publishes = read_publishes(plain, exact_guard, ["timestamp", _PREFIX], LARGEST_RECORD_BYTES)
    topic = F.when(F.col(_PREFIX) == PASSED_PREFIX, F.concat(_PREFIX, "topic")).otherwise(F.col("topic"))
    is_to_retain = has_header(F.col("headers"), retained_record.ACCEPTED_AT)
    content = (F.when(is_to_retain, F.col(name)).alias(name) for name in ("value", "headers"))
    original = F.struct(topic.alias("topic"), *content)
    return publishes.withColumns({"topic": topic, ORIGINAL: original}).drop(_PREFIX)


def is_review(headers: Column) -> Column:
    """Whether a row is a stored value rather than a new message."""
    return has_header(headers, REVIEWED)


def hand_back(publishes: DataFrame, digest: Column, kafka_topic: str) -> DataFrame:
    """The hooks' output, with `_original` → topic, value, headers, partition, offset, hits; up to two rows for each.

    Args:
        publishes: Also has probes, reports and rows for users' Kafka topics, which stay as they are.
        digest: Names the transformations that a row has passed.
        kafka_topic: The name of `tbmq.msg.hooked`.
    """
    topic = F.col("topic")
    original = F.col(ORIGINAL)
    is_output = ~F.startswith(topic, F.lit("\0"))
    is_derived = F.col("partition") >= RULES
    is_moved = is_output & (is_derived | (topic != original["topic"]))
    is_to_retain = is_output & ~is_derived & original["value"].isNotNull()
    is_new_message = ~(is_output & is_review(F.col("headers")))

    is_passed = F.startswith(topic, F.lit(PASSED_PREFIX))
    plain_topic = F.when(is_passed, F.substring(topic, len(PASSED_PREFIX) + 1, F.length(topic))).otherwise(
        topic
    )
    delivered = _row(plain_topic, F.col("value"), F.col("headers"), F.col("hits"))

    action = F.when(is_moved & is_new_message, PUBLISH).otherwise(RETAIN)
    route = F.array(F.struct(action, F.lit(KAFKA), F.lit(kafka_topic))).cast(ROUTES_DDL)
    # Whatever a transformation makes of an empty payload, it still deletes.
    is_deletion = is_to_retain & (F.octet_length(original["value"]) == 0)
    value = F.when(is_deletion, original["value"]).otherwise(F.col("value"))
    headers = F.when(is_to_retain, F.concat("headers", _stamp(value, digest))).otherwise(F.col("headers"))
    returned = _row(F.concat(F.lit(KAFKA_ONLY), topic), value, headers, route)

    rows = F.array(F.when(~is_moved & is_new_message, delivered), F.when(is_moved | is_to_retain, returned))
    return publishes.select(F.inline(F.filter(rows, lambda row: row.isNotNull())))


def _row(topic: Column, value: Column, headers: Column, hits: Column) -> Column:
    return F.struct(
        topic.alias("topic"),
        value.alias("value"),
        headers.cast(HEADERS_DDL).alias("headers"),
        "partition",
        "offset",
        hits.alias("hits"),
    )


def _stamp(value: Column, digest: Column) -> Column:
    """The headers of a `HookStamp`: what the transformations have changed, as it was published, and their digest."""
    original = F.col(ORIGINAL)
    nothing = F.array().cast(HEADERS_DDL)

    def if_changed(before: Column, after: Column, headers: Column) -> Column:
        return F.when(before != after, headers).otherwise(nothing)

    def user_properties(headers: Column) -> Column:
        return F.filter(headers, lambda found: F.startswith(found["key"], F.lit(h.USER_PROPERTY)))

    def renamed(found: Column) -> Column:
        return found.withField("key", F.concat(F.lit(retained_record.ORIGINAL_PREFIX), found["key"]))

    properties = user_properties(original["headers"])
    changes = F.concat(
        if_changed(
            original["topic"],
            F.col("topic"),
            F.array(header(retained_record.ORIGINAL_TOPIC, original["topic"])),
        ),
        if_changed(
            original["value"], value, F.array(header(retained_record.ORIGINAL_PAYLOAD, original["value"]))
        ),
        if_changed(
            properties,
            user_properties(F.col("headers")),
            F.concat(
                F.array(header(retained_record.ORIGINAL_PROPERTIES, F.lit(""))),
                F.transform(properties, renamed),
            ),
        ),
    )
    has_room = F.octet_length(original["value"]) + F.octet_length(value) <= MAX_PUBLISH_RECORD_BYTES
    is_kept = has_room | (original["value"] == value)
    return F.concat(
        F.when(is_kept, changes).otherwise(nothing), F.array(header(retained_record.HOOKS, digest))
    )
