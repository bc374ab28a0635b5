"""The Kafka record that keeps an undeliverable row, so that it need not fail its query."""

from __future__ import annotations

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import header, header_bytes, known_headers
from sluicemq.columns.validity import is_utf8

_KEPT_BYTES = 200
_FRAMING_BYTES = 160  # of the batch, the record and a codec
_CODEC_GROWTH = 1.005  # LZ4's worst case, for data that does not compress


def record_size(key: Column, value: Column, headers: Column) -> Column:
    """An upper bound of what Kafka compares with `max.message.bytes`. Only `headers` must not be null."""
    key_bytes, value_bytes = (F.coalesce(F.octet_length(part), F.lit(0)) for part in (key, value))
    return F.ceil((header_bytes(headers) + key_bytes + value_bytes) * _CODEC_GROWTH) + _FRAMING_BYTES


def diverted_record(key: Column, value: Column, headers: Column, limit: int, **notes: Column) -> Column:
    """A struct of key, value and headers, with a further header `diverted-NAME` for each note.

    Above `limit` bytes, it keeps only the notes and the beginnings of key and value, and says so in `diverted-cut`.
    """
    key = key.cast("binary")
    noted = [header(f"diverted-{name}", text) for name, text in notes.items()]
    # The producer fails on a header without a name.
    headers = F.concat(
        F.filter(known_headers(headers), lambda header: is_utf8(header["key"])), F.array(*noted)
    )
    whole = F.struct(key.alias("key"), value.alias("value"), headers.alias("headers"))
    cut = F.struct(
        F.substring(key, 1, _KEPT_BYTES).alias("key"),
        F.substring(value, 1, _KEPT_BYTES).alias("value"),
        F.array(*noted, header("diverted-cut", F.lit("1"))).alias("headers"),
    )
    return F.when(record_size(key, value, headers) <= limit, whole).otherwise(cut)
