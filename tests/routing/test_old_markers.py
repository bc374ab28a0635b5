"""A generation skips its predecessor's markers."""

import pytest

from routing.old_markers import drop_old_markers
from sluicemq.contracts.probe_record import encode_application_headers, encode_headers
from sluicemq.formats.message_table import PROBE_KEY


@pytest.mark.integration
def test_only_old_probes_with_routes_are_dropped(spark):
    probe, marker = PROBE_KEY.encode(), encode_application_headers(["app"])
    rows = [
        (probe, marker, 0, 0),
        (probe, marker, 1, 1),
        (probe, encode_headers("n1", 1), 0, 2),
        (probe, None, 0, 3),
        (b"a", marker, 0, 4),
        (probe, marker, 0, 5),
    ]
    schema = "key binary, headers array<struct<key: string, value: binary>>, partition int, offset long"
    kept = drop_old_markers(spark.createDataFrame(rows, schema), {0: 5})
    assert [row.offset for row in kept.collect()] == [1, 2, 3, 4, 5]
