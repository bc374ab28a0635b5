"""The headers of a message's record: an array of struct<key: string, value: binary>, as in Spark's Kafka connector.

`routes` is always the last, so that the router finds it without a search.
"""

from __future__ import annotations

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.validity import is_utf8
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import ROUTES_DDL

HEADERS_DDL = "array<struct<key:string,value:binary>>"
"""The type of a headers column."""
USER_PROPERTIES_DDL = "array<struct<name:string,value:string>>"
"""The type of a user properties column."""
_UNESCAPED = r'"[^"\\\x00-\x1f]*+"'
_ONE_PLAIN_ROUTE = rf'^\[\{{"filter":{_UNESCAPED},"kind":{_UNESCAPED},"node":{_UNESCAPED}\}}\]\z'


def known_headers(headers: Column) -> Column:
    """Headers, with null replaced by an empty array."""
    return F.coalesce(headers, F.array().cast(HEADERS_DDL))


def has_routes(headers: Column) -> Column:
    """Whether the last header is `routes`; false for empty headers."""
    return F.coalesce(F.try_element_at(headers, F.lit(-1))["key"] == h.ROUTES, F.lit(False))


def in_band_routes(headers: Column) -> Column:
    """The hits in the `routes` header, an array of `ROUTES_DDL`; null where there is none or it is malformed."""
    text = F.try_element_at(headers, F.lit(-1))["value"].cast("string")
    # Most messages match one new route. Cutting that out between its quotes costs a fraction of a JSON parser.
    fields = (F.substring_index(F.substring_index(text, '"', quotes), '"', -1) for quotes in (4, 8, 12))
    single = F.array(F.struct(*fields)).cast(ROUTES_DDL)
    routes = F.when(text.rlike(_ONE_PLAIN_ROUTE), single).otherwise(F.from_json(text, ROUTES_DDL))
    return F.when(has_routes(headers) & is_utf8(text), routes)


def listed_targets(target: Column) -> Column:
    """A route's target as an array: the client ids if it is a list of recipients, otherwise itself."""
    parts = F.split(target, "\0")
    is_list = target.startswith("\0") & (F.size(parts) > 2)
    return F.when(is_list, F.slice(parts, 2, F.size(parts) - 2)).otherwise(F.array(target))


def single_routes(routes: Column) -> Column:
    """`in_band_routes` with a route for each client of a list."""

    def of_each(route: Column) -> Column:
        return F.transform(listed_targets(route["node"]), lambda node: route.withField("node", node))

    return F.flatten(F.transform(routes, of_each)).cast(ROUTES_DDL)


def header(name: str, value: Column) -> Column:
    """A header with the value of a string column."""
    return F.struct(F.lit(name).alias("key"), value.cast("binary").alias("value"))


def user_property_header(pair: Column) -> Column:
    """The header of a user property, which is a struct of name and value."""
    name = F.concat(F.lit(h.USER_PROPERTY), pair["name"])
    return F.struct(name.alias("key"), pair["value"].cast("binary").alias("value"))


def header_bytes(headers: Column) -> Column:
    """An upper bound on the encoded size of the headers. Interpreted, so use it only for the rare exact check."""
    return F.aggregate(
        headers,
        F.lit(0).cast("bigint"),
        # Key and value each have a length prefix of up to five bytes.
        lambda total, header: (
            total + F.octet_length(header["key"]) + F.coalesce(F.octet_length(header["value"]), F.lit(0)) + 10
        ),
    )
