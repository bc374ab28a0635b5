"""Finds the text of a payload, which may be compressed."""

from __future__ import annotations

from pyspark import cloudpickle
from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.validity import is_utf8
from sluicemq.formats import compression
from sluicemq.formats.compression import GZIP_SIGNATURE, inflate

MAX_TEXT_BYTES = 1 << 20
"""The most that is inflated, which is the default packet limit. Spark holds a hundred results of a UDF at once."""

_SIGNATURES = (GZIP_SIGNATURE, b"\x78\x01", b"\x78\x5e", b"\x78\x9c", b"\x78\xda")  # zlib's name its level


def payload_text(payload: Column, inflates: bool) -> tuple[Column, Column]:
    """The text or null, and the reason to give if it is null. Only with `inflates` does the plan run Python."""
    is_compressed = F.substring(payload, 1, 2).isin(*_SIGNATURES)
    if inflates:
        inflated = _inflate(F.when(is_compressed & ~is_utf8(payload.cast("string")), payload))
        payload = F.coalesce(inflated["content"], payload)
        reason = F.when(inflated["failure"].isNotNull(), inflated["failure"])
    else:
        reason = F.when(is_compressed, "compressed: read it with inflate=True")
    text = payload.cast("string")
    return F.when((text != "") & is_utf8(text), text), reason.when(text == "", "empty").otherwise("not UTF-8")


def _inflate(payload: Column) -> Column:
    # A local function is pickled by value too, so executors do not need SluiceMQ.
    def attempt(data: bytes | None) -> tuple[bytes | None, str | None]:
        try:
            return data and inflate(data, MAX_TEXT_BYTES), None
        except ValueError as failure:
            return None, str(failure)

    cloudpickle.register_pickle_by_value(compression)  # type: ignore[no-untyped-call]
    return F.udf(attempt, "content binary, failure string", useArrow=False)(payload)
