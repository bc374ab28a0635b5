"""One pending route is cut out of its header, and anything else is parsed. Both must give what JSON says."""

import pytest
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.headers import HEADERS_DDL, in_band_routes
from sluicemq.contracts.publish_record import RouteHit, routes_header
from sluicemq.formats.message_table import ROUTES_DDL

TEXTS = ["a/+", "", 'say "hi"', "back\\slash", "new\nline", "ü/温度/🌡", '","node":"x', "\x7f", "x" * 65_535]


@pytest.mark.integration
def test_routes_are_read_as_json(spark):
    hits = [RouteHit(filter, node, "device") for filter in TEXTS for node in TEXTS]
    values = [routes_header(some)[1] for some in ([hit] for hit in hits)] + [routes_header(hits[:3])[1]]
    single = routes_header(hits[:1])[1]
    values += [
        single[:-1],
        single + b"\n",
        b" " + single,
        single.replace(b"a/+", b"\t"),
        single.replace(b"a/+", b"\\u0041"),
    ]
    records = spark.createDataFrame([([("routes", value)],) for value in values], f"headers {HEADERS_DDL}")
    parsed = F.from_json(F.col("headers")[0]["value"].cast("string"), ROUTES_DDL)
    rows = records.select(in_band_routes(F.col("headers")).alias("read"), parsed.alias("parsed")).collect()
    assert [row.read for row in rows] == [row.parsed for row in rows]
    assert [RouteHit(**row.read[0].asDict()) for row in rows[: len(hits)]] == hits
