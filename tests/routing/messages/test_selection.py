"""Filters, named levels, JSON payloads and event times, on a batch."""

from __future__ import annotations

from datetime import UTC, datetime
from itertools import product

import pytest
from pyspark.sql import functions as F  # noqa: N812

from contracts.topics import matches
from routing.messages.filters import NamedFilter
from routing.messages.selection import select_messages
from tests.routing.hooks.test_hooks import CAME_AT, publishes


def records(spark, *topics):
    return publishes(spark, *({"key": topic.encode()} for topic in topics))


def test_filters_agree_with_the_reference_matcher(spark):
    levels = ["a", "", "$SYS", "a.b\\E\n😀"]
    topics = ["/".join(one) for depth in (1, 2, 3) for one in product(levels, repeat=depth) if one != ("",)]
    topics += ["aXb\\E\n😀", "ab", "a/a\n"]
    starts = [*([one] for one in [*levels, "+"]), *product([*levels, "+"], repeat=2)]
    starts += [("a", "+", "a"), ("+", "", "+"), ("+", "+", "+")]
    filters = ["#", *filter(None, ("/".join([*start, *end]) for start in starts for end in ([], ["#"])))]
    conditions = F.array(*(NamedFilter.parse(one).matches(F.col("topic")) for one in filters))
    found = spark.createDataFrame([(one,) for one in topics], "topic string").select("topic", conditions)
    assert dict(found.collect()) == {topic: [matches(one, topic) for one in filters] for topic in topics}


def test_named_wildcards_become_columns(spark):
    given = records(spark, "s/d1/temp/x/y", "s//temp", "s/d2/other", "t/d3", "$SYS/d4")
    found = select_messages(given, ["s/+device/temp/#rest", "+/+device", "t/#"]).select(
        "topic", "device", "rest"
    )
    assert found.collect() == [("s/d1/temp/x/y", "d1", "x/y"), ("s//temp", "", ""), ("t/d3", "d3", None)]


def test_payloads_that_do_not_fit_the_schema_are_flagged(spark):
    good = {b'{"c": 1.5, "extra": 1}': (1.5,), b'{"c": 2}': (2.0,), b"{}": (None,)}
    bad = [
        b"",
        b"hot",
        b"21.5",
        b"null",
        b"[1]",
        b'[{"c": 1}]',
        b'{"c": "hot"}',
        b'{"c": 1',
        b'{"c":1,"x":"\xff"}',
    ]
    given = publishes(spark, *({"value": one} for one in [*good, *bad]))
    messages = select_messages(given, "#", "c double")
    found = {bytes(row.payload): (row.data, row.malformed) for row in messages.collect()}
    assert found == {one: (data, False) for one, data in good.items()} | dict.fromkeys(bad, (None, True))
    assert messages.where("malformed").count() == len(bad)  # also when no field is selected


def test_event_time(spark):
    given = publishes(
        spark,
        {"value": b'{"at": "2026-01-02T03:04:05Z"}'},
        {"value": b'{"at": "noon"}', "headers": [("published-at", b"1000")]},
    )

    def seconds(**options):
        found = select_messages(given, "#", "at string", **options)
        return [row[0] for row in found.select(F.unix_seconds("event_time")).collect()]

    assert seconds() == [CAME_AT.timestamp(), 1]
    assert seconds(event_time="data.at") == [datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC).timestamp(), None]


@pytest.mark.parametrize(
    ("filters", "schema", "reason"),
    [
        ("a/#/b", None, "must be the last level"),
        ("a/+my-device", None, "must fill a whole level"),
        ("a/+x/+x", None, "twice"),
        ("a/+Node", None, "another column"),
        ("$share/g/a", None, "remove its prefix"),
        ([], None, "no filter"),
        ("#", "double", "has no fields"),
    ],
)
def test_invalid_arguments(spark, filters, schema, reason):
    with pytest.raises(ValueError, match=reason):
        select_messages(records(spark, "a"), filters, schema)
