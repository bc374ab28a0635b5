"""A hook that fails on a message affects only that message, and reports it."""

from dataclasses import replace

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from pyspark.sql import functions as F  # noqa: N812 - the alias that everybody knows

from routing.errors import HooksError
from routing.hooks.analysis import lenient
from routing.hooks.configuration import read_configuration
from routing.hooks.hooks import Hooks
from sluicemq.contracts import hook_failure_record
from sluicemq.contracts.hook_failure_record import INVALID_TOPIC, TOO_LARGE, HookFailure
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES, decode_route
from tests.routing import rows
from tests.routing.hooks.test_hooks import csv_lookup, here, publishes, routed, rule, sql, told

pytestmark = pytest.mark.integration

__all__ = ["here"]

ALARM = (
    "SELECT concat('alarm/', topic) AS topic, payload FROM messages"
    " WHERE topic LIKE 's/%' AND parse_json(string(payload)):celsius::double > 20"
)
REDACTION = "SELECT to_json(parse_json(string(payload)):public) AS payload FROM messages"
NOT_JSON = "MALFORMED_RECORD_IN_PARSING.WITHOUT_SUGGESTION"
REPORTS = "reports"


@pytest.fixture(scope="module")
def run(spark, tmp_path_factory):
    """Route (topic, payload) pairs. Returns the routed records and the reports."""
    file = tmp_path_factory.mktemp("hooks") / "hooks.toml"

    def run(text, *messages, reports_to=REPORTS):
        file.write_text(text)
        records = publishes(spark, *({"key": topic.encode(), "value": value} for topic, value in messages))
        hooks = replace(Hooks(read_configuration(file)), reports_to=reports_to)
        found = routed(records.coalesce(1), rows.routes(spark, ("#", "n1")), hooks)
        reports = [hook_failure_record.decode(result.value) for result in found if result.topic == REPORTS]
        return [result for result in found if result.topic != REPORTS], reports

    return run


def delivered(found):
    return [(topic, payload) for _, topic, payload in told(found)]


@pytest.mark.long
def test_a_failing_rule_yields_nothing(run):
    hot = b'{"celsius": 21}'
    text = rule(ALARM, name="alarms") + rule("SELECT 'copy' AS topic FROM messages WHERE topic = 's/1'", 2)
    found, reports = run(text, ("s/1", b"offline"), ("other", b"offline"), ("s/2", hot))
    assert delivered(found) == [
        ("s/1", b"offline"), ("copy", b""), ("other", b"offline"), ("s/2", hot), ("alarm/s/2", hot),
    ]  # fmt: skip
    assert reports == [HookFailure("rule alarms", "s/1", 2, 0, NOT_JSON)]


@pytest.mark.parametrize("reports_to", [REPORTS, None])
@pytest.mark.long_repeats
def test_a_failing_transformation_drops_the_message_or_is_skipped(run, reports_to):
    optional = sql("SELECT string(parse_json(string(payload)):to) AS topic FROM messages")
    copy = rule("SELECT 1 || topic AS topic FROM messages")
    text = f'{optional}on_error = "skip"\n{sql(REDACTION)}{copy}'
    messages = ("a", b"secret"), ("$SYS/x", b"up"), ("b", b'{"to": "c", "public": 1, "secret": 2}')
    found, reports = run(text, *messages, reports_to=reports_to)
    assert delivered(found) == [("c", b"1"), ("1c", b"")]
    expected = [
        HookFailure(f"transformations[{at}]", "a", 2, 0, NOT_JSON, is_dropped=at == 1) for at in (1, 0)
    ]
    assert reports == (expected if reports_to else [])


@pytest.mark.long
def test_output_that_cannot_be_routed_is_reported_but_a_filtered_message_is_not(run, monkeypatch):
    monkeypatch.setattr("routing.hooks.transformations.LARGEST_RECORD_BYTES", 300_000)
    text = sql(
        "SELECT string(payload) AS topic, repeat('x', if(topic = 'large', 300000, 1)) AS payload"
        " FROM messages WHERE topic != 'filtered'"
    )
    found, reports = run(text, ("a", b"#"), ("filtered", b"#"), ("large", b"b"), ("a", b"c"))
    assert delivered(found) == [("c", b"x")]
    assert reports == [
        HookFailure("transformations[0]", "a", 2, 0, INVALID_TOPIC, is_dropped=True),
        HookFailure("transformations[0]", "large", 2, 2, TOO_LARGE, is_dropped=True),
    ]


def parse_sensors(messages):
    """A user's function that parses every payload, but uses the result for some topics only."""
    parsed = messages.withColumn("parsed", F.parse_json(F.col("payload").cast("string")))
    celsius = F.variant_get("parsed", "$.celsius", "string").cast("binary")
    return parsed.withColumn("payload", F.when(F.col("topic") == "s", celsius).otherwise(F.col("payload")))


def test_a_failure_counts_only_where_the_value_is_needed(run, here, monkeypatch):
    monkeypatch.setattr(f"{here}.parse_sensors", parse_sensors, raising=False)
    text = f'[[transformations]]\nfunction = "{here}:parse_sensors"\n'
    found, reports = run(text, ("other", b"text"), ("s", b"offline"), ("s", b'{"celsius": 3}'))
    assert delivered(found) == [("other", b"text"), ("s", b"3")]
    assert reports == [HookFailure("transformations[0]", "s", 2, 1, NOT_JSON, is_dropped=True)]


def test_a_failure_in_a_join_condition_or_a_filter(run, spark, tmp_path):
    lookup = f'[lookups.devices]\n{csv_lookup(spark, tmp_path)}key = ["device"]\n'
    text = sql(
        "SELECT coalesce(site, 'unknown') AS payload FROM messages LEFT JOIN devices"
        " ON topic != 'other' AND device = parse_json(string(payload)):id::string AND site RLIKE topic"
        " WHERE element_at(array(true), length(topic) - 3) IS NOT FALSE"
    )
    d1, d9 = b'{"id": "d1"}', b'{"id": "d9"}'
    messages = ("o", d1), ("x", d1), ("o", b"?"), ("other", b"?"), ("(", d1), ("(", d9), ("ort", d1)
    found, reports = run(lookup + text, *messages)
    assert delivered(found) == [("o", b"north"), ("x", b"unknown"), ("other", b"unknown"), ("(", b"unknown")]
    assert [(report.offset, report.error) for report in reports] == [
        (2, NOT_JSON), (4, "PatternSyntaxException"), (6, "INVALID_INDEX_OF_ZERO"),
    ]  # fmt: skip


@pytest.mark.parametrize("mode", ["CODEGEN_ONLY", "NO_CODEGEN"])
@pytest.mark.long_repeats
def test_an_exhausted_stack_or_heap_fails_only_its_message(run, spark, request, mode):
    for name, value in {"factoryMode": mode, "wholeStage": mode == "CODEGEN_ONLY"}.items():
        spark.conf.set(f"spark.sql.codegen.{name}", value)
        request.addfinalizer(lambda name=name: spark.conf.unset(f"spark.sql.codegen.{name}"))
    text = sql(
        "SELECT repeat('x', int(topic)) AS payload FROM messages WHERE string(payload) RLIKE '^(a|b)*$'"
    )
    found, reports = run(text, ("1", b"ab" * 400_000), ("2000000000", b"ab"), ("2", b"ab"))
    assert delivered(found) == [("2", b"xx")]
    assert [report.error for report in reports] == ["StackOverflowError", "OutOfMemoryError"]


def test_each_expression_is_evaluated_once(spark, tmp_path):
    (tmp_path / "hooks.toml").write_text(sql(ALARM) + rule(ALARM))
    hooks = replace(Hooks(read_configuration(tmp_path / "hooks.toml")), reports_to=REPORTS)
    plan = hooks.publishes(publishes(spark, {}), exact_guard=False)._jdf.queryExecution().optimizedPlan()
    assert plan.toString().count("parseJson") == 2


def test_an_unknown_policy_is_rejected(tmp_path):
    (tmp_path / "hooks.toml").write_text(f'{sql(REDACTION)}on_error = "ignore"')
    with pytest.raises(HooksError, match=r'transformations\[0\]: on_error must be "drop" or "skip"'):
        read_configuration(tmp_path / "hooks.toml")


FUNCTIONS = (
    "to_json(parse_json(X))", "string(parse_json(X):a::int)", "string(to_number(X, '999'))",
    "decode(binary(X), 'UTF-8')",
    "string(to_binary(X, 'hex'))", "string(to_binary(X, 'base64'))", "url_decode(X)", "regexp_extract('ab', X, 1)",
    "element_at(split(X, ','), length(X))", "to_json(map(X, 1, lower(X), 2))", "xpath_string(X, '/a')",
    "string(slice(split(X, ''), length(X), 1))", "string('a' LIKE X)", "format_string(X, 1)", "validate_utf8(X)",
    "string(from_utc_timestamp(timestamp_seconds(0), X))", "string(timestamp_seconds(bigint(X)))", "upper(X)",
    "if(to_json(parse_json(X)) = '0', 'a', 'b')", "CASE WHEN url_decode(X) = 'a' THEN X END",
    "concat(to_json(parse_json(X)), to_json(parse_json(X)))", "nullif(url_decode(X), 'a')",
    "split_part(X, ',', int(X))",
    "to_json(from_json(X, 'a int', map('mode', 'FAILFAST')))", "string(aes_decrypt(binary(X), '0123456789abcdef'))",
)  # fmt: skip
SAMPLES = (
    b"",
    b"0",
    b"123",
    b"(",
    b"%",
    b"a",
    b"UTC",
    b'{"a": 1}',
    b'{"a": "x"}',
    b"<a>1</a>",
    b"9" * 18,
    b"\xff",
)


@pytest.mark.long
@settings(
    max_examples=2, phases=[Phase.generate], suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(
    st.permutations(FUNCTIONS),
    st.lists(st.binary(max_size=20) | st.text(max_size=20).map(str.encode), min_size=30, max_size=30),
)
def test_any_expression_on_any_payload_gives_its_value_or_a_report(run, spark, outer, arbitrary):
    payloads = [*SAMPLES, *arbitrary]
    expressions = [function.replace("X", "string(payload)") for function in FUNCTIONS]
    # The first example is the unshuffled one, and tries each function alone.
    if tuple(outer) != FUNCTIONS:
        expressions = [guarded.replace("X", inner) for guarded, inner in zip(outer, expressions, strict=True)]
    text = "".join(
        rule(f"SELECT 'r' AS topic, {expression} AS payload FROM messages", number, str(number))  # noqa: S608
        for number, expression in enumerate(expressions, 1)
    )
    found, reports = run(text, *(("t", payload) for payload in payloads))
    assert [value for topic, value in delivered(found) if topic == "t"] == payloads

    outcomes = {(int(report.hook.split()[1]), report.offset): None for report in reports}
    for result in found:
        if (route := decode_route(result.headers)).topic == "r":
            outcomes[(route.partition - RULES) // RULE_STRIDE, route.offset] = bytes(result.value)
    assert len(outcomes) == len(found) - len(payloads) + len(reports) == len(expressions) * len(payloads)
    assert len({report.error for report in reports}) >= 10

    # Where there is no report, plain Spark succeeds and agrees.
    table = spark.createDataFrame(list(enumerate(payloads)), "offset int, payload binary")
    with lenient(spark):
        columns = [
            F.when(
                ~F.col("offset").isin(
                    [report.offset for report in reports if report.hook == f"rule {number}"]
                ),
                F.coalesce(F.expr(expression).cast("binary"), F.lit(b"")),
            )
            for number, expression in enumerate(expressions, 1)
        ]
        expected = table.select(F.array(*columns)).collect()
    assert outcomes == {
        (number, offset): value
        for offset, [row] in enumerate(expected)
        for number, value in enumerate(row, 1)
    }
