"""Drops records that their Kafka topic would reject, since one of them would fail the query forever (I11)."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from pyspark.sql import DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import header_bytes
from sluicemq.contracts.drop_record import OVERSIZE
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.record_sizes import FRAMING_BYTES
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES, MAX_ROUTED_RECORD_BYTES
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.record_limits import record_limits
from sluicemq.router_steps.drops import Keep, uncounted
from sluicemq.routes.errors import RouteTableError


@dataclass(frozen=True)
class SizeLimits:
    """The largest records that the router writes, in bytes."""

    routed: int = MAX_ROUTED_RECORD_BYTES
    """To the broker's own topics."""
    rule_topics: Mapping[str, int] = field(default_factory=dict)
    """To each Kafka topic that a rule names."""


DEFAULT_LIMITS = SizeLimits()


def size_limits(
    kafka: Kafka, topics: KafkaTopics, rule_topics: Collection[str], exact_guard: bool
) -> SizeLimits:
    """The limits of a live query: the highest possible ones, until Kafka has rejected a record (`exact_guard`).

    Gateways accept only what fits, and limits that were read earlier may have been raised since.

    Raises:
        RouteTableError: Kafka does not answer.
    """
    if not exact_guard:
        return SizeLimits(LARGEST_RECORD_BYTES)
    try:
        found = record_limits(kafka, [topics.persisted, *rule_topics])
    except KafkaNotReadyError as error:
        raise RouteTableError(str(error)) from None
    return SizeLimits(found.pop(topics.persisted, MAX_ROUTED_RECORD_BYTES), found)


def drop_oversize(records: DataFrame, limits: Mapping[str, int], keep: Keep = uncounted) -> DataFrame:
    """Filter topic, key, value, headers by the limits of some topics; records for other topics stay."""
    size = F.octet_length("key") + F.octet_length("value") + header_bytes(F.col("headers")) + FRAMING_BYTES
    for topic, limit in limits.items():
        records = keep(records, (F.col("topic") != topic) | (size <= limit), OVERSIZE)
    return records
