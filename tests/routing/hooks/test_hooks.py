"""The output and recipients of transformations and rules, on a batch."""

import json
import sys
import uuid
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from chispa import assert_df_equality
from pyspark.sql import DataFrame, Row, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the alias that everybody knows

from routing.hooks.handback import read_with_originals
from routing.hooks.hooks import Hooks
from routing.hooks.messages import as_messages
from routing.pipeline import route
from routing.size_guard import SizeLimits
from sluicemq.contracts.hooked_record import PUBLISH
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.probe_record import PROBE_KIND, encode_headers, is_answer
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord, RouteHit
from sluicemq.contracts.publish_record import encode_headers as publish_headers
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES, Route, decode_route
from sluicemq.formats.message_table import PROBE_KEY, ROUTES_DDL
from sluicemq.formats.message_topics import MAX_ROUTED_RECORD_BYTES
from sluicemq.formats.topics import Shape
from tests.routing import rows

pytestmark = pytest.mark.integration

TOPICS = KafkaTopics("p")
ALL = Shape(0, (), True)
RECORDS_DDL = rows.RECORDS_DDL + ", timestamp timestamp"
CAME_AT = datetime(2026, 11, 29, 7, 0, 0)


def publishes(spark: SparkSession, *found: dict[str, Any] | PublishRecord) -> DataFrame:
    default = {"key": b"t", "value": b"v", "headers": None, "partition": 2, "timestamp": CAME_AT}
    table = []
    for offset, row in enumerate(found):
        if isinstance(row, PublishRecord):
            row = {"key": row.topic.encode(), "value": row.payload, "headers": publish_headers(row)}
        table.append({**default, "offset": offset, **row})
    return spark.createDataFrame(table, RECORDS_DDL)


def hooks(spark: SparkSession, folder: Path, text: str, **files: str) -> Hooks:
    for name, content in files.items():
        (folder / name.replace("__", ".")).write_text(content)
    (folder / "hooks.toml").write_text(text)
    return Hooks.load(spark, folder / "hooks.toml", TOPICS)


def sql(text: str) -> str:
    return f"[[transformations]]\nsql = {json.dumps(text)}\n"


def rule(text: str, number: int = 1, name: str = "r", more: str = "") -> str:
    return f"[[rules]]\nname = {json.dumps(name)}\nnumber = {number}\nsql = {json.dumps(text)}\n{more}\n"


def routed(found: DataFrame, table: DataFrame, hooked: Hooks | None, *shapes: Shape) -> list[Row]:
    return route(found, table, shapes or (ALL,), TOPICS, 1, hooks=hooked).collect()


def told(found: list[Row]) -> list[tuple[str, str, bytes]]:
    """(node, topic, payload)."""
    return [
        (row.topic.removeprefix(TOPICS.downlink_prefix), decode_route(row.headers).topic, bytes(row.value))
        for row in found
    ]


def to_celsius(messages: DataFrame) -> DataFrame:
    """A user's function: payloads in Fahrenheit, those that are numbers."""
    value = F.col("payload").cast("string").cast("double")
    return messages.withColumn("payload", F.format_number((value - 32) * 5 / 9, 1).cast("binary")).where(
        value.isNotNull()
    )


@pytest.fixture
def here(monkeypatch: pytest.MonkeyPatch) -> str:
    """The module name under which a configuration finds these functions."""
    monkeypatch.setitem(sys.modules, "hooks_of_a_test", sys.modules[__name__])
    return "hooks_of_a_test"


def test_hook_input_columns(spark: SparkSession) -> None:
    record = PublishRecord(
        "a/b", b"p", "c1", "gw1", 2, True, 5,
        MessageProperties(60, 1, 1, "text/plain", "answers", b"\x00", (("site", "x"), ("site", "y"))),
    )  # fmt: skip
    seen = as_messages(read_with_originals(publishes(spark, record, {"headers": None}), exact_guard=False))
    expected = spark.createDataFrame(
        [
            ("a/b", b"p", 2, True, "c1", "gw1", 5, 60, 1, "text/plain", "answers", b"\x00",
             [("site", "x"), ("site", "y")], CAME_AT, 2, 0),
            ("t", b"v", 0, False, None, None, None, None, None, None, None, None, [], CAME_AT, 2, 1),
        ],
        "topic string, payload binary, qos int, retain boolean, client_id string, node string, protocol int, "
        "message_expiry bigint, payload_format int, content_type string, response_topic string, "
        "correlation_data binary, user_properties array<struct<name:string,value:string>>, "
        "received_at timestamp, partition int, offset bigint",
    )  # fmt: skip
    assert_df_equality(seen.drop("_record"), expected, ignore_nullable=True)


def test_transformation_output_columns(spark: SparkSession, tmp_path: Path) -> None:
    hooked = hooks(
        spark, tmp_path, sql("SELECT upper(topic) AS topic, concat(payload, '!') AS payload FROM messages")
    )
    found = hooked.publishes(publishes(spark, {"key": b"a"}, {"key": b"$a"}), exact_guard=True)
    expected = spark.createDataFrame(
        [("A", b"v!", [], 2, 0, None), ("$a", b"v", [], 2, 1, None)],
        "topic string, value binary, headers array<struct<key:string,value:binary>>, partition int, offset bigint, "
        f"hits {ROUTES_DDL}",
    )
    assert_df_equality(found.select(*expected.columns), expected, ignore_nullable=True)


def csv_lookup(_spark: SparkSession, folder: Path) -> str:
    (folder / "devices.csv").write_text("d1,north\nd2,south\n")
    return f'format = "csv"\npath = "{folder / "devices.csv"}"\nschema = "device string, site string"\n'


def jdbc_lookup(spark: SparkSession, folder: Path) -> str:
    """A lookup in Spark's bundled database."""
    java: Any = spark
    java._jvm.java.lang.System.setProperty("derby.stream.error.file", str(folder / "derby.log"))
    options = {"url": f"jdbc:derby:memory:{uuid.uuid4().hex};create=true", "dbtable": "devices"}
    devices = spark.createDataFrame([("d1", "north"), ("d2", "south")], "device string, site string")
    devices.write.format("jdbc").options(**options).save()
    told = ", ".join(f"{name} = {json.dumps(value)}" for name, value in options.items())
    return f'format = "jdbc"\noptions = {{ {told} }}\n'


@pytest.mark.parametrize("lookup", [csv_lookup, pytest.param(jdbc_lookup, marks=pytest.mark.long)])
def test_a_lookup_enriches(
    spark: SparkSession, tmp_path: Path, lookup: Callable[[SparkSession, Path], str]
) -> None:
    hooked = hooks(
        spark,
        tmp_path,
        f'[lookups.devices]\n{lookup(spark, tmp_path)}key = ["device"]\n'
        '[[transformations]]\nfile = "enrich.sql"\n',
        enrich__sql="SELECT array_append(user_properties, named_struct('name', 'site', 'value', site)) "
        "AS user_properties\nFROM messages LEFT JOIN devices ON device = split(topic, '/')[1]",
    )
    property = PublishRecord("dev/d1", b"v", properties=MessageProperties(user_properties=[("a", "b")]))
    found = routed(publishes(spark, property, {"key": b"dev/d9"}), rows.routes(spark, ("#", "n1")), hooked)
    sites = [[bytes(v) for k, v in row.headers if k == "user-property:site"] for row in found]
    assert sites == [[b"north"], []]
    assert ("user-property:a", b"b") in [tuple(header) for header in found[0].headers]


@pytest.mark.long
def test_a_failed_cast_in_a_function_does_not_fail_the_query(
    spark: SparkSession, tmp_path: Path, here: str
) -> None:
    """A cast that fails gives null; it does not end the router (I10)."""
    hooked = hooks(spark, tmp_path, f'[[transformations]]\nfunction = "{here}:to_celsius"\n')
    found = publishes(spark, {"value": b"212"}, {"value": b"hot"}, {"value": b"\xff"}, {"value": b"32"})
    assert [value for _, _, value in told(routed(found, rows.routes(spark, ("t", "n1")), hooked))] == [
        b"100.0",
        b"0.0",
    ]


@pytest.mark.long
def test_probes_and_system_topics_bypass_hooks(spark: SparkSession, tmp_path: Path) -> None:
    text = sql("SELECT 'x' AS topic FROM messages WHERE false") + rule(
        "SELECT 'y' AS topic, payload FROM messages"
    )
    hooked = hooks(spark, tmp_path, text)
    probe = {"key": PROBE_KEY.encode(), "value": b"", "headers": encode_headers("n1", 3)}
    table = rows.routes(spark, ("#", "n1"), ("$SYS/#", "n2"), {"route_key": PROBE_KEY, "kind": PROBE_KIND})
    found = routed(
        publishes(spark, probe, {"key": b"$SYS/x"}, {"key": b"a"}), table, hooked, ALL, Shape(1, (), True)
    )
    assert is_answer(found[0].headers)
    assert [message[:2] for message in told(found[1:])] == [("n2", "$SYS/x")]


def test_invalid_output_topics_are_dropped(spark: SparkSession, tmp_path: Path) -> None:
    invalid = [b"", b"a/+", b"#", b"$SYS/x", b"null", b"\xff", b"a\0", b"x" * 65_536]
    found = publishes(spark, *({"value": topic} for topic in [*invalid, b"valid"]))
    table = rows.routes(spark, ("#", "n1"), ("$SYS/x", "n1"), ("a", "n1"))
    query = "SELECT nullif(CAST(payload AS STRING), 'null') AS topic FROM messages"

    def routed_topics(hook):
        return sorted(topic for _, topic, _ in told(routed(found, table, hooks(spark, tmp_path, hook))))

    assert routed_topics(sql(query)) == ["valid"]
    assert routed_topics(rule(query)) == ["t"] * (len(invalid) + 1) + ["valid"]


def test_oversized_output_is_dropped(spark: SparkSession, tmp_path: Path) -> None:
    """One record that Kafka rejects would end the query (I11)."""
    size = MAX_ROUTED_RECORD_BYTES
    large = f"SELECT topic, CAST(repeat('x', {size}) AS BINARY) AS payload FROM messages"  # noqa: S608
    table = rows.routes(spark, ("#", "n1"))
    assert not routed(publishes(spark, {}), table, hooks(spark, tmp_path, sql(large)))
    found = routed(publishes(spark, {}), table, hooks(spark, tmp_path, rule(large)))
    assert [value for _, _, value in told(found)] == [b"v"]


def test_a_rule_adds_a_derived_message(spark: SparkSession, tmp_path: Path) -> None:
    """A derived message goes to the coordinators, with its own source partition."""
    hot = (
        "SELECT concat('alarm/', topic) AS topic, get_json_object(CAST(payload AS STRING), '$.t') AS payload "
        "FROM messages WHERE CAST(get_json_object(CAST(payload AS STRING), '$.t') AS INT) > 30"
    )
    hooked = hooks(
        spark, tmp_path, rule(hot) + rule("SELECT 'all' AS topic, payload FROM messages", 7, "all")
    )
    found = routed(
        publishes(spark, {"key": b"m", "value": b'{"t": 31}'}, {"key": b"m", "value": b"no"}),
        rows.routes(spark, ("#", "n1"), ("alarm/m", "n1")),
        hooked,
    )
    seven = RULES + 7 * RULE_STRIDE + 2
    assert [(decode_route(row.headers), bytes(row.value)) for row in found] == [
        (Route(2, 0, "m", "#"), b'{"t": 31}'),
        (Route(RULES + RULE_STRIDE + 2, 0, "alarm/m", PUBLISH), b"31"),
        (Route(seven, 0, "all", PUBLISH), b'{"t": 31}'),
        (Route(2, 1, "m", "#"), b"no"),
        (Route(seven, 1, "all", PUBLISH), b"no"),
    ]
    assert {row.key for row in found} == {"2"}


def test_a_rule_into_a_kafka_topic(spark: SparkSession, tmp_path: Path) -> None:
    text = rule(
        "SELECT concat('probe', topic) AS topic, payload FROM messages", more='kafka_topic = "alarms"'
    )
    hooked = hooks(spark, tmp_path, text)
    forged = PublishRecord("t", b"", routes=[RouteHit("f", "p.msg.all", "kafka")])
    table = rows.routes(spark, ("#", "n1"), {"route_key": PROBE_KEY, "kind": PROBE_KIND})
    found = routed(publishes(spark, {"key": b""}, {"key": b"t"}, forged), table, hooked)
    assert [(row.topic, row.key) for row in found] == [
        ("p.msg.downlink.basic.n1", "2"), ("alarms", "probet"), ("p.msg.downlink.basic.n1", "2"), ("alarms", "probet"),
    ]  # fmt: skip
    assert decode_route(found[1].headers) == Route(RULES + RULE_STRIDE + 2, 1, "probet", "r")


def test_unused_hook_features_add_no_plan_operators(spark: SparkSession, tmp_path: Path) -> None:
    """Without hooks the plan is unchanged; hooks without rules add no explode, shuffle or Python."""
    found, table = publishes(spark, {}), rows.routes(spark, ("a", "n1"))

    def plan(hooked: Hooks | None) -> str:
        frame = route(found, table, [ALL], TOPICS, 1, hooks=hooked)
        return str(frame._jdf.queryExecution().executedPlan().toString())

    without = plan(None)
    for trace in ("timestamp", "passes_by", "kafka", "% 10000"):
        assert trace not in without.split("Scan ExistingRDD")[0], trace
    filtered = plan(
        hooks(spark, tmp_path, sql("SELECT upper(topic) AS topic FROM messages WHERE payload <> 'x'"))
    )
    for operator in ("Generate explode", "BroadcastHashJoin", "Exchange"):
        assert filtered.count(operator) == without.count(operator)
    assert "content-type" not in filtered  # unused columns are not computed
    ruled = plan(hooks(spark, tmp_path, rule("SELECT 'x' AS topic FROM messages")))
    assert ruled.count("Generate explode") == without.count("Generate explode") + 2
    assert ruled.count("Scan ExistingRDD") == without.count("Scan ExistingRDD")  # one source, read once


@pytest.mark.long
def test_each_kafka_topic_gets_what_its_size_limit_allows(spark, tmp_path):
    hooked = hooks(
        spark, tmp_path, rule("SELECT topic, payload FROM messages", more='kafka_topic = "alarms"')
    )
    records = publishes(spark, {"value": bytes(4 << 20)}, {})
    limits = SizeLimits(5 << 20, {"alarms": 1 << 20})
    found = route(records, rows.routes(spark, ("#", "n1")), [ALL], TOPICS, 1, (), True, hooked, limits=limits)
    sizes = found.selectExpr("topic = 'alarms'", "length(value)").collect()
    assert sorted(sizes) == [(False, 1), (False, 4 << 20), (True, 1)]
