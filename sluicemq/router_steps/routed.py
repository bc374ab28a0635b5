"""Routed records: what Spark's Kafka sink writes."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import HEADERS_DDL
from sluicemq.contracts.application_shares import MAX_TARGET, TARGET_PATTERN
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.probe_record import PROBE_KIND
from sluicemq.contracts.route_table import APP, APPSHARE, DEVICE, KAFKA, SHARE
from sluicemq.contracts.routed_record import RULE_STRIDE
from sluicemq.formats.message_topics import NODE_ID_PATTERN
from sluicemq.formats.topics import MAX_TOPIC_BYTES, SHARE_PREFIX
from sluicemq.router_steps.columns.caching import built_once
from sluicemq.router_steps.columns.headers import answer_headers, routed_headers
from sluicemq.router_steps.columns.offsets import has_reached


@dataclass(frozen=True)
class ReroutedRange:
    """A range of `tbmq.msg.all` that is routed again for some Kafka topics only."""

    topics: Collection[str]
    ends: Mapping[int, int]
    """By source partition, the offset from which all topics get their records."""


def address_records(
    targets: DataFrame,
    topics: KafkaTopics,
    generation: int,
    quarantine: Collection[str] = (),
    has_rules: bool = False,
    kafka_topics: Collection[str] = (),
    backlog: ReroutedRange | None = None,
    drop: Callable[[DataFrame], DataFrame] = lambda records: records,
) -> DataFrame:
    """Build the Kafka record for each target → topic, key, value, headers.

    * Node: its downlink, keyed by source partition.
    * APPLICATION: its own topic or a shared-subscription topic, keyed by source partition.
    * Persistent DEVICE: the persisted log, keyed by client id, which keeps a client's messages in order.
    * Share group: the share log, keyed by `$share/group/filter`, which is also its `filter` header.

    Drops rows whose target is quarantined, forms no valid Kafka topic name, or is an invalid client id or group.

    Args:
        targets: topic, value, headers, partition, offset, filter, node, kind, table_partition, table_version.
        topics: The names of the Kafka topics.
        generation: The router's generation, reported in probe answers.
        quarantine: Kafka topics that are missing or unavailable; writing there would stop the query (I11).
        has_rules: Whether rules derive messages, which have virtual source partitions.
        kafka_topics: External topics that rules write to, keyed by MQTT topic; and `tbmq.msg.hooked`, keyed by
            source partition.
        backlog: Limits older messages to the Kafka topics that lack them.
        drop: Removes or replaces records, which still have the other columns of `targets`.
    """
    is_possible, record = _address(topics, has_rules, bool(kafka_topics))
    records = drop(targets.where(is_possible).withColumn("generation", F.lit(generation)).withColumns(record))
    if backlog is not None:
        is_rerouted = F.col("topic").isin(*sorted(backlog.topics))
        records = records.where(has_reached(backlog.ends, _source(has_rules)) | is_rerouted)
    records = records.select("topic", "key", "value", "headers")
    return records.where(_is_outside(frozenset(quarantine))) if quarantine else records


def _source(has_rules: bool) -> str:
    """The partition of `tbmq.msg.all`, as SQL. One task writes a derived message and its original, in order."""
    return f"partition % {RULE_STRIDE}" if has_rules else "partition"


@built_once
def _is_outside(quarantine: frozenset[str]) -> Column:
    return ~F.col("topic").isin(*sorted(quarantine))


class _Address(NamedTuple):
    is_possible: Column
    record: dict[str, Column]


@built_once
def _address(topics: KafkaTopics, has_rules: bool, has_kafka_topics: bool) -> _Address:
    is_share = F.col("kind") == SHARE
    is_kafka = F.col("kind") == KAFKA
    name = F.col("topic")
    if has_kafka_topics:
        name = F.when(is_kafka, F.ltrim(name, F.lit("\0"))).otherwise(name)
    shared = F.concat(F.lit(SHARE_PREFIX), F.col("node"), F.lit("/"), F.col("filter"))
    filter = F.when(is_share, shared).otherwise(F.col("filter"))
    answer = answer_headers(F.col("generation"), F.col("table_partition"), F.col("table_version"))
    headers = F.concat(
        F.col("headers"),
        F.when(F.col("kind") == PROBE_KIND, answer).otherwise(F.array().cast(HEADERS_DDL)),
        routed_headers(name, F.col("partition"), F.col("offset"), filter),
    )
    is_device = F.col("kind") == DEVICE
    # A longer key could exceed Kafka's record size limit.
    is_client = F.octet_length("node").between(1, MAX_TOPIC_BYTES)
    is_group = is_client & (F.octet_length(shared) <= MAX_TOPIC_BYTES)
    is_node = F.col("node").rlike(f"^(?:{NODE_ID_PATTERN})\\z")
    is_app_share = F.col("kind") == APPSHARE
    is_target = (F.length("node") <= MAX_TARGET) & F.col("node").rlike(f"^(?:{TARGET_PATTERN})\\z")
    is_possible = (
        F.when(is_device, is_client).when(is_share, is_group).when(is_app_share, is_target).otherwise(is_node)
    )
    way = F.when(is_device, topics.persisted)
    key = F.when(is_device, F.col("node"))
    if has_kafka_topics:
        is_possible = is_kafka | is_possible
        way = way.when(is_kafka, F.col("node"))
        key = key.when(is_kafka & (F.col("node") != topics.hooked), name)
    destination = (
        way.when(F.col("kind") == APP, F.concat(F.lit(topics.application_prefix), F.col("node")))
        .when(is_app_share, F.concat(F.lit(topics.application_share_prefix), F.col("node")))
        .when(is_share, topics.shares)
        .otherwise(F.concat(F.lit(topics.downlink_prefix), F.col("node")))
    )
    # Keying by source partition keeps its records in one destination partition, in order (I4).
    key = key.when(is_share, shared).otherwise(F.expr(_source(has_rules)).cast("string"))
    return _Address(is_possible, {"topic": destination, "key": key, "headers": headers})
