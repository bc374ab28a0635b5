"""Headers as typed columns, decoded like sluicemq.contracts.publish_record.decode; malformed values become null.

Not for the routing plan: looking up a dozen headers costs more than routing the message.
"""

from __future__ import annotations

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.validity import is_utf8
from sluicemq.formats import headers as h


def header_value(headers: Column, name: str) -> Column:
    """The value of the first header with this name, as bytes; null if absent."""
    position = F.array_position(headers["key"], name).cast("int")  # From 1; 0 where there is none.
    return F.get(headers["value"], position - 1)


def has_header(headers: Column, name: str) -> Column:
    """Whether the header is present; never null."""
    return F.coalesce(F.array_contains(headers["key"], name), F.lit(False))


def header_text(headers: Column, name: str) -> Column:
    """A header as text; one without a value is empty."""
    return F.when(has_header(headers, name), as_text(header_value(headers, name)))


def header_number(headers: Column, name: str, highest: int) -> Column:
    """A header as a number from 0 to `highest`, a bigint."""
    return as_number(header_text(headers, name), highest)


def header_or(headers: Column, name: str, value: Column, default: object) -> Column:
    """`value` if the header is present, otherwise `default`."""
    return F.when(has_header(headers, name), value).otherwise(F.lit(default))


def user_properties(headers: Column) -> Column:
    """The user properties in their order, an array of struct<name: string, value: string>; empty, never null."""
    named = F.filter(headers, lambda header: F.startswith(header["key"], F.lit(h.USER_PROPERTY)))
    start = len(h.USER_PROPERTY) + 1  # Spark counts from 1.
    return F.transform(
        named,
        lambda header: F.struct(
            F.substring(header["key"], start, 1 << 30).alias("name"), as_text(header["value"]).alias("value")
        ),
    )


def as_number(text: Column, highest: int) -> Column:
    """Decimal digits as a number from 0 to `highest`, a bigint; otherwise null."""
    # Twenty digits, which the contract allows, are more than a bigint holds.
    number = F.when(text.rlike("^[0-9]{1,20}\\z"), text.cast("decimal(20,0)"))
    return F.when(number <= highest, number.cast("bigint"))


def as_text(value: Column) -> Column:
    """A header's value as text: empty for null, and null unless it is UTF-8."""
    text = F.coalesce(value, F.lit(b"")).cast("string")
    return F.when(is_utf8(text), text)
