"""Filters and named levels, on a batch."""

from itertools import product

import pytest
from pyspark.sql import functions as F  # noqa: N812

from sluicemq.columns.filters import NamedFilter
from sluicemq.formats.topics import matches
from sluicemq.spark.selection import select_messages
from tests.sluicemq.spark.messages import records

pytestmark = pytest.mark.integration


def on_topics(spark, *topics):
    return records(spark, *({"key": topic.encode()} for topic in topics))


def test_filters_agree_with_the_reference_matcher(spark):
    levels = ["a", "", "$SYS", "a.b\\E\n😀"]
    topics = [
        "/".join(parts) for depth in (1, 2, 3) for parts in product(levels, repeat=depth) if parts != ("",)
    ]
    topics += ["aXb\\E\n😀", "ab", "a/a\n"]
    starts = [*([level] for level in [*levels, "+"]), *product([*levels, "+"], repeat=2)]
    starts += [("a", "+", "a"), ("+", "", "+"), ("+", "+", "+")]
    filters = ["#", *filter(None, ("/".join([*start, *end]) for start in starts for end in ([], ["#"])))]
    conditions = F.array(*(NamedFilter.parse(filter).matches(F.col("topic")) for filter in filters))
    found = spark.createDataFrame([(topic,) for topic in topics], "topic string").select("topic", conditions)
    assert dict(found.collect()) == {
        topic: [matches(filter, topic) for filter in filters] for topic in topics
    }


def test_named_wildcards_become_columns(spark):
    given = on_topics(spark, "s/d1/temp/x/y", "s//temp", "s/d2/other", "t/d3", "$SYS/d4")
    found = select_messages(given, ["s/+device/temp/#rest", "+/+device", "t/#"]).select(
        "topic", "device", "rest"
    )
    assert found.collect() == [("s/d1/temp/x/y", "d1", "x/y"), ("s//temp", "", ""), ("t/d3", "d3", None)]


def test_a_wildcard_takes_the_name_of_a_column(spark):
    given = records(spark, {"key": b"a/b/c/d", "value": b"1", "headers": [("node", b"gw1")]})
    found = select_messages(given, "+Node/+payload/+errors/+timestamp", "int", "qos")
    names = ("node", "mqtt_node", "payload", "mqtt_payload", "errors", "mqtt_errors", "timestamp", "data")
    assert found.select(*names).collect() == [("a", "gw1", "b", b"1", "c", [], "d", 1)]


@pytest.mark.parametrize(
    ("filters", "schema", "reason"),
    [
        ("a/#/b", None, "must be the last level"),
        ("a/+my-device", None, "must fill a whole level"),
        ("a/+x/+x", None, "twice"),
        ("+x/+X", None, "letter case"),
        ("$share/g/a", None, "remove its prefix"),
        ([], None, "no filter"),
        ("#", "struct<>", "has no fields"),
        ("#", ' {"type": "object", "properties": {}}', "JSON Schema"),
        ("#", {"type": "object"}, "JSON Schema"),
        ("#", "celsius doubel", "is invalid"),
        ("#", "map<int,double>", "keys are strings"),
    ],
)
def test_invalid_arguments(spark, filters, schema, reason):
    with pytest.raises(ValueError, match=reason):
        select_messages(on_topics(spark, "a"), filters, schema)
