"""The record headers that the router reads and writes.

The contracts fix their positions (`routes` is last, a probe's `node` first), so that finding them needs no
search. Only `qos` and `retain` can be anywhere; they are looked up by name, if a route needs them.
"""

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import (
    has_routes,
    header,
)
from sluicemq.contracts.routed_record import ROUTED_HEADERS
from sluicemq.formats import headers as h


def publisher_headers(headers: Column) -> Column:
    """Headers without `routes`."""
    without = F.slice(headers, F.lit(1), F.size(headers) - 1)
    return F.when(has_routes(headers), without).otherwise(headers)


def probing_node(headers: Column) -> Column:
    """The node in a probe's first header (sluicemq.contracts.probe_record); null if that is not `node`."""
    first = F.try_element_at(headers, F.lit(1))
    return F.when(first["key"] == h.NODE, first["value"].cast("string"))


def is_acknowledged(headers: Column) -> Column:
    """Whether a message was published at QoS 1 or 2, as contracts.publish_record.decode reads it; never null."""
    # 1-based; 0 if absent.
    position = F.array_position(headers["key"], h.QOS).cast("int")
    qos = F.get(headers["value"], position - 1).cast("string")
    return F.coalesce(qos.isin("1", "2") | qos.rlike("^0{1,19}[12]\\z"), F.lit(False))


def is_retained(headers: Column) -> Column:
    """Whether a message was published with RETAIN, as contracts.publish_record.decode reads it; never null."""
    position = F.array_position(headers["key"], h.RETAIN).cast("int")
    return F.get(headers["value"], position - 1).eqNullSafe(F.lit(b"1"))


def routed_headers(topic: Column, partition: Column, offset: Column, filter: Column) -> Column:
    """The headers that end a routed record (sluicemq.contracts.routed_record)."""
    id = F.concat_ws(":", partition.cast("string"), offset.cast("string"))
    values = dict(zip(ROUTED_HEADERS, (topic, id, filter), strict=True))
    return F.array(*(header(name, value) for name, value in values.items()))


def answer_headers(generation: int | Column, table_partition: Column, table_version: Column) -> Column:
    """The headers of a probe answer (sluicemq.contracts.probe_record), which precede `routed_headers`."""
    return F.array(
        header(h.GENERATION, F.lit(generation).cast("string")),
        header(h.TABLE_PARTITION, table_partition.cast("string")),
        header(h.TABLE_VERSION, table_version.cast("string")),
    )
