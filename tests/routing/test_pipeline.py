"""The whole plan on a batch: routing results, and tolerance of malformed records."""

import json
import threading
from typing import Any

import pytest
from pyspark.sql import DataFrame, Row, SparkSession

from routing.pipeline import route
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.probe_record import (
    PROBE_KIND,
    ProbeAnswer,
    decode_answer,
    encode_headers,
    encode_share_headers,
    is_answer,
)
from sluicemq.contracts.publish_record import PublishRecord, RouteHit, decode, routes_header
from sluicemq.contracts.publish_record import encode_headers as publish_headers
from sluicemq.contracts.route_table import DEVICE, NODE0, SHARE
from sluicemq.contracts.routed_record import Route, decode_route
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.message_topics import MAX_ROUTED_RECORD_BYTES
from sluicemq.formats.topics import Shape
from tests.routing import rows

pytestmark = pytest.mark.integration

TOPICS = KafkaTopics("p")
ALL = Shape(0, (), True)


def routed(publishes: DataFrame, routes: DataFrame, *shapes: Shape, **options: Any) -> list[Row]:
    return route(publishes, routes, shapes, TOPICS, options.pop("generation", 7), **options).collect()


def told(row: Row) -> tuple[str, str]:
    """(node, filter) of a routed record."""
    return row.topic.removeprefix(TOPICS.downlink_prefix), decode_route(row.headers).filter


def way(row: Row) -> tuple[str, str, str]:
    """(`downlink`, `persisted` or `shared`; node, client or group; filter) of a routed record."""
    if row.topic == TOPICS.persisted:
        return "persisted", row.key, decode_route(row.headers).filter
    if row.topic == TOPICS.shares:
        assert row.key == decode_route(row.headers).filter
        group, _, filter = row.key.removeprefix("$share/").partition("/")
        return "shared", group, filter
    return "downlink", *told(row)


def from_offset(found: list[Row], offset: int) -> list[Row]:
    return [row for row in found if decode_route(row.headers).offset == offset]


def at_each_qos(spark: SparkSession, hit: RouteHit) -> DataFrame:
    """Three messages in partition 3, whose offsets are their QoS."""
    records = (PublishRecord("a/b", b"p", "c", "gw1", qos, routes=[hit]) for qos in range(3))
    return rows.publishes(
        spark,
        *(
            {"key": b"a/b", "value": b"p", "headers": publish_headers(record), "partition": 3}
            for record in records
        ),
    )


def test_a_routed_record_is_golden(spark: SparkSession) -> None:
    record = PublishRecord("a/b", b"\x00payload", "c", "gw1", 1, True, routes=[RouteHit("a/+", "n2")])
    publishes = rows.publishes(
        spark,
        {
            "key": b"a/b",
            "value": record.payload,
            "headers": publish_headers(record),
            "partition": 3,
            "offset": 12,
        },
    )
    by_node = {told(row)[0]: row for row in routed(publishes, rows.routes(spark, ("a/b", "n1")))}
    assert set(by_node) == {"n1", "n2"}
    assert by_node["n1"].asDict() == {
        "topic": "p.msg.downlink.basic.n1",
        "key": "3",
        "value": bytearray(b"\x00payload"),
        "headers": [
            ("client-id", b"c"), ("node", b"gw1"), ("protocol", b"5"), ("qos", b"1"), ("retain", b"1"),
            ("topic", b"a/b"), ("id", b"3:12"), ("filter", b"a/b"),
        ],
    }  # fmt: skip
    assert decode_route(by_node["n2"].headers) == Route(3, 12, "a/b", "a/+")
    taken = decode(b"a/b", bytes(by_node["n2"].value), by_node["n2"].headers)
    assert taken == PublishRecord("a/b", b"\x00payload", "c", "gw1", 1, True)


def test_a_route_in_the_table_and_among_a_few_in_band_yields_one_record(spark):
    cases = [
        ([RouteHit("a/+", f"other{n}") for n in range(count)], copies)
        for count, copies in ((0, 1), (7, 1), (8, 2))
    ]
    records = [PublishRecord("a/b", b"", routes=[RouteHit("a/+", "n1"), *others]) for others, _ in cases]
    publishes = rows.publishes(
        spark, *({"key": b"a/b", "headers": publish_headers(record)} for record in records)
    )
    table = rows.routes(spark, ("a/+", "n1"), ("a/+", "n2"), ("a/b", "n1"))
    found = routed(publishes, table, Shape(2, (1,), False))
    for offset, (others, copies) in enumerate(cases):
        expected = [("n2", "a/+"), ("n1", "a/b"), *[("n1", "a/+")] * copies]
        expected += [(hit.node, hit.filter) for hit in others]
        assert sorted(map(told, from_offset(found, offset))) == sorted(expected)


def test_a_probe_is_answered_once_for_each_table_partition(spark: SparkSession) -> None:
    headers = encode_headers("n1", 42)
    probes = rows.publishes(
        spark, {"key": PROBE_KEY.encode(), "value": b"", "headers": headers, "partition": 1, "offset": 5}
    )
    table = rows.routes(
        spark,
        ("#", "n2"),
        *(
            {"route_key": PROBE_KEY, "kind": PROBE_KIND, "table_partition": i, "table_version": 10 + i}
            for i in (0, 1)
        ),
    )
    shapes = [ALL, Shape(1, (0,), False), Shape(1, (0,), True), *(Shape(30, (i,), True) for i in range(30))]
    answers = routed(probes, table, *shapes, generation=9)
    assert all(is_answer(row.headers) for row in answers)  # Wildcards do not match a probe.
    assert {row.topic for row in answers} == {TOPICS.downlink("n1")}
    assert sorted(
        (decode_answer(row.headers) for row in answers), key=lambda answer: answer.table_partition
    ) == [
        ProbeAnswer(42, 1, 5, 0, 10, 9),
        ProbeAnswer(42, 1, 5, 1, 11, 9),
    ]


def test_a_record_of_the_persisted_log_is_golden(spark: SparkSession) -> None:
    table = rows.routes(
        spark,
        {"route_key": "a/b", "kind": DEVICE, "node": "client/é"},
        {"route_key": "a/b", "kind": NODE0, "node": "n1"},
    )
    records = routed(at_each_qos(spark, RouteHit("a/+", "later", DEVICE)), table)
    assert [way(row) for row in from_offset(records, 0)] == [("downlink", "n1", "a/b")]
    for qos in (1, 2):
        found = {row.key: row for row in from_offset(records, qos)}
        assert {way(row) for row in found.values()} == {
            ("persisted", "client/é", "a/b"),
            ("persisted", "later", "a/+"),
        }
        assert found["client/é"].asDict() == {
            "topic": "p.msg.persisted",
            "key": "client/é",
            "value": bytearray(b"p"),
            "headers": [
                ("client-id", b"c"), ("node", b"gw1"), ("protocol", b"5"), ("qos", b"%d" % qos), ("retain", b"0"),
                ("topic", b"a/b"), ("id", b"3:%d" % qos), ("filter", b"a/b"),
            ],
        }  # fmt: skip


def test_unroutable_records_are_dropped(spark: SparkSession) -> None:
    unroutable = [
        {"key": None},
        {"key": b""},
        {"key": b"\xff\xfe"},
        {"key": b"x" * 65_536},
        {"value": b"0" * MAX_ROUTED_RECORD_BYTES},
        {"key": PROBE_KEY.encode()},
        {"key": PROBE_KEY.encode(), "headers": [("node", b"../x")]},
        {"headers": [("routes", b'[{"filter":"t","kind":"node","node":"no.such/node"}]')]},
        {"headers": [("routes", b'[{"filter":"t","kind":"node","node":"n1\\n"}]')]},
        {"headers": [("routes", b'[{"filter":"t","kind":"node","node":""}]')]},
        {"headers": [("routes", b'[{"filter":"t","kind":"probe","node":"n1"}]')]},
        {"headers": [("routes", b'[{"filter":"t","kind":"other","node":"n1"}]')]},
        {"headers": [("routes", b'[{"filter":"t","node":"n1"}]')]},
        {"headers": [("routes", b'[{"filter":"t","kind":"device","node":"c"}]')]},
        {"headers": [("qos", b"1"), ("routes", b'[{"filter":"t","kind":"device","node":""}]')]},
        {"headers": [("qos", b"1"), ("routes", b'[{"filter":"t","kind":"node0","node":"n1"}]')]},
    ]
    table = rows.routes(spark, ("x", "n1"), {"route_key": PROBE_KEY, "kind": PROBE_KIND})
    good = {"key": b"x"}
    found = routed(rows.publishes(spark, *unroutable, good), table)
    assert [decode_route(row.headers).offset for row in found] == [len(unroutable)]


def test_strange_headers_do_not_keep_a_message_from_its_route(spark: SparkSession) -> None:
    cases = [
        None,
        [],
        [("routes", None)],
        [("routes", b"")],
        [("routes", b"{")],
        [("routes", b"\xff")],
        [("routes", b"null")],
        [("routes", b"[]")],
        [("routes", b"[null]")],
        [("routes", b'[{"filter":"x"}]')],
        [("routes", b'{"filter":"y","node":"n2"}'), ("last", b"")],
        [("a", None), ("user-property:a", b"1"), ("user-property:a", b"1")],
    ]
    publishes = rows.publishes(
        spark, *({"key": b"x", "value": None, "headers": headers} for headers in cases)
    )
    records = routed(publishes, rows.routes(spark, ("x", "n1")))
    for offset, headers in enumerate(cases):
        found = from_offset(records, offset)
        assert {told(row) for row in found} == {("n1", "x")}, headers
        assert bytes(found[0].value) == b""
        kept = list(headers or ())
        if kept and kept[-1][0] == h.ROUTES:
            kept.pop()
        assert [tuple(pair) for pair in found[0].headers[:-3]] == kept


def test_only_the_exact_guard_counts_headers(spark: SparkSession) -> None:
    large = [("user-property:x", b"0" * MAX_ROUTED_RECORD_BYTES)]
    publishes = rows.publishes(spark, {"key": b"x", "headers": large}, {"key": b"x"})
    table = rows.routes(spark, ("x", "n1"))
    assert len(routed(publishes, table)) == 2
    assert [decode_route(r.headers).offset for r in routed(publishes, table, exact_guard=True)] == [1]


def test_a_topic_in_quarantine_gets_nothing(spark: SparkSession) -> None:
    table = rows.routes(spark, ("x", "n1"), ("x", "n2"))
    publishes = rows.publishes(spark, {"key": b"x", "headers": [routes_header([RouteHit("x", "n3")])]})
    found = routed(publishes, table, quarantine={TOPICS.downlink("n2"), TOPICS.downlink("n3")})
    assert [told(row) for row in found] == [("n1", "x")]


def test_the_persisted_log_in_quarantine_gets_nothing(spark: SparkSession) -> None:
    table = rows.routes(spark, ("x", "n1"), {"route_key": "x", "kind": DEVICE, "node": "c"})
    hit = routes_header([RouteHit("x", "d", DEVICE)])
    publishes = rows.publishes(spark, {"key": b"x", "headers": [("qos", b"1"), hit]})
    assert len(routed(publishes, table)) == 3
    assert [way(row) for row in routed(publishes, table, quarantine={TOPICS.persisted})] == [
        ("downlink", "n1", "x")
    ]


def test_many_shapes_take_the_generic_path_in_the_same_plan(spark: SparkSession) -> None:
    shapes = [Shape(depth, (0,), tail) for depth in range(1, 40) for tail in (False, True)]
    publishes = rows.publishes(spark, {"key": b"a/b"}, {"key": b"/".join([b"q"] * 30)})
    deep = "/".join(["+", *["q"] * 29])
    table = rows.routes(spark, ("+/b", "n1"), ("+/#", "n1"), (deep, "n2"))
    found = sorted(
        (decode_route(row.headers).offset, told(row)[1]) for row in routed(publishes, table, *shapes)
    )
    assert found == [(0, "+/#"), (0, "+/b"), (1, "+/#"), (1, deep)]


def test_no_python_is_in_the_plan_and_only_operators_that_multiply_rows_have_lambdas(
    spark: SparkSession,
) -> None:
    """Lambdas are interpreted, and take the operators that have them out of compiled code."""
    plan = route(rows.publishes(spark, {}), rows.routes(spark, ("a", "n")), [ALL], TOPICS, 1)
    text = plan._jdf.queryExecution().executedPlan().toString()
    interpreted = [line.lstrip(" :+-").split()[0] for line in text.splitlines() if "lambda" in line]
    assert interpreted == ["BroadcastHashJoin", "Generate"]
    assert "Python" not in text
    assert "ArrowEval" not in text
    assert json.dumps(text).count("BroadcastHashJoin") >= 1


def test_a_record_for_a_share_group_is_golden(spark: SparkSession) -> None:
    table = rows.routes(spark, {"route_key": "a/b", "kind": SHARE, "node": "g"})
    records = routed(at_each_qos(spark, RouteHit("a/+", "late/é", SHARE)), table)
    for qos in range(3):
        found = {row.key: row for row in from_offset(records, qos)}
        assert set(found) == {"$share/g/a/b", "$share/late/é/a/+"}
        row = found["$share/g/a/b"]
        assert (row.topic, bytes(row.value)) == ("p.msg.shared", b"p")
        assert row.headers[-3:] == [("topic", b"a/b"), ("id", b"3:%d" % qos), ("filter", b"$share/g/a/b")]


def test_a_marker_is_answered_in_each_partition_of_the_log_of_shares(spark: SparkSession) -> None:
    probes = rows.publishes(
        spark, {"key": PROBE_KEY.encode(), "value": b"", "headers": encode_share_headers(7), "partition": 1}
    )
    answers = routed(probes, rows.routes(spark, ("#", "n")))
    assert all(is_answer(row.headers) and row.topic == TOPICS.shares for row in answers)
    assert sorted(partition_of(row.key.encode(), 7) for row in answers) == list(range(7))


def test_a_group_whose_key_is_too_long_is_dropped(spark: SparkSession) -> None:
    table = rows.routes(
        spark, *({"route_key": "t", "kind": SHARE, "node": "g" * size} for size in (65_520, 65_530))
    )
    assert [way(row) for row in routed(rows.publishes(spark, {"key": b"t"}), table)] == [
        ("shared", "g" * 65_520, "t")
    ]


def test_a_later_generation_is_built_with_few_calls_to_the_jvm(spark, monkeypatch):
    publishes, routes = rows.publishes(spark), rows.routes(spark)
    shapes = [ALL, Shape(2, (1,), False), Shape(4, (0, 2), True)]
    client, threads = spark.sparkContext._gateway._gateway_client, []
    send = client.send_command

    def counted(*args, **kwargs):
        threads.append(threading.current_thread())  # another one releases the objects of earlier tests
        return send(*args, **kwargs)

    route(publishes, routes, shapes, TOPICS, 1, fences_from={})
    monkeypatch.setattr(client, "send_command", counted)
    route(publishes, routes, shapes, TOPICS, 2, fences_from=dict.fromkeys(range(64), 9))
    assert 0 < threads.count(threading.current_thread()) <= 200
