"""Payloads as devices send them, converted to typed columns."""

from __future__ import annotations

import json
import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pytest
from pyspark.sql import functions as F  # noqa: N812

from sluicemq.spark.selection import select_messages
from tests.library.messages import CAME_AT, records

pytestmark = pytest.mark.integration

AT = 1_798_275_559
"""41 s before `CAME_AT`."""
NO_OBJECT, UNKNOWN = [("", "not exactly one JSON object")], [("", "no field of the schema")]


def read(spark, payloads, schema, *columns, **options):
    """The given columns by payload."""
    given = records(spark, *({"value": one if isinstance(one, bytes) else one.encode()} for one in payloads))
    rows = select_messages(given, "#", schema, **options).selectExpr("offset", *columns).collect()
    return dict(zip(payloads, (tuple(row[1:]) for row in sorted(rows)), strict=True))


def test_an_object_is_read_whole_or_flagged(spark):
    accepted = [
        '{"celsius":21.5,"other":[{"a":1}]}',
        '{"Celsius":21.5}',
        '{"CELSIUS":1,"celsius":21.5}',
        '{"celsius":"21.5"}',
        '{"celsius":1,"celsius":21.5}',
        '{"celsius":"1","celsius":21.5}',
        '{"a\\u0000CELSIUS":1,"b":2,"celsius":21.5,"x":nan}',
        '{"celsius":2.15e1}',
        '\ufeff {"celsius":21.5}\r\n\0',
        '{"x":nan,"y":[-inf,NaN],"z":"\\" nan","Celsius":21.5}',
    ]
    expected = dict.fromkeys(accepted, ((21.5,), False, []))
    expected['{"celsius":null}'] = ((None,), False, [])
    for value in ("NaN", "nan", '"NaN"', "Infinity", "1e999", '"21.5f"', '""', "true", "[5,7]", '{"a":1}'):
        expected[f'{{"celsius":{value}}}'] = (None, True, [("celsius", "not a number of type double")])
    broken = ['{"celsius":1}\n{"celsius":2}', '{"celsius":1},{"celsius":2}', '{"celsius":21.5},"celsius":99}']
    broken += [
        '{"celsius":1}]',
        '{"celsius":1}]}',
        '{"celsius":1} x',
        '{"celsius":1',
        '{"a":[1,],"celsius":1}',
    ]
    broken += ["offline", "21.5", "null", '[{"celsius":1}]', '""', " ", "[" * 5_000, '{"a":"' + "x" * 100_000]
    expected |= dict.fromkeys(broken, (None, True, NO_OBJECT))
    expected |= dict.fromkeys(['{"state":"online"}', "{}"], (None, True, UNKNOWN))
    expected[b""] = (None, True, [("", "empty")])
    expected[b'{"celsius":1,"x":"\xff"}'] = (None, True, [("", "not UTF-8")])
    assert read(spark, expected, "celsius double", "data", "malformed", "errors") == expected


def test_a_bad_field_spares_the_others_at_any_depth(spark):
    schema = "id int, ENERGY struct<Power double, Volts array<int>>,"
    schema += "parts array<struct<on boolean>>, by map<string,tinyint>"
    expected = {
        '{"id":1,"energy":{"Power":[5,7],"volts":[230,"x",null]}}': (
            (1, (None, [230, None, None]), None, None),
            ["ENERGY.Power", "ENERGY.Volts[1]"],
        ),
        '{"id":1.5,"ENERGY":3,"parts":[{"ON":"off"},{"x":1},7],"by":{"a":200,"b":5.0}}': (
            (None, None, [(False,), None, None], {"a": None, "b": 5}),
            ["id", "ENERGY", "parts[1]", "parts[2]", "by.a"],
        ),
        '{"ENERGY":{"Power":nan,"Volts":[]},"by":{}}': ((None, (None, []), None, {}), ["ENERGY.Power"]),
    }
    assert read(spark, expected, schema, "data", "errors.field") == expected
    deep = {'[{"a":[{"B":[{"c":[1,"x"]}]}]}]': ([([([([1, None],)],)],)], ["[0].a[0].b[0].c[1]"])}
    schema = "array<struct<a:array<struct<b:array<struct<c:array<int>>>>>>>"
    assert read(spark, deep, schema, "data", "errors.field") == deep


@pytest.mark.parametrize(
    ("schema", "expected"),
    [
        ("double", {"21.5": 21.5, ' "-3"\n': -3.0, "offline": None, "21,5": None, "1 2": None}),
        ("bigint", {"9007199254740993": 2**53 + 1, "1e3": 1000, "9223372036854775808": None, "0.5": None}),
        ("string", {"online\n": "online", '"a\\nb"': "a\nb", '"open': '"open', '{"a": 1}': '{"a": 1}'}),
        ("boolean", {"ON": True, "0": False, "toggle": None}),
        (
            "array<struct<c:double>>",
            {'[{"c":1},{"C":"2"}]': [(1,), (2,)], "[]": [], '{"c":1}': None, "[]]": None},
        ),
        ("map<string,array<float>>", {'{"a":[0.5]}': {"a": [0.5]}, "[]": None}),
        (
            "d decimal(30,20), s string",
            {'{"d":0.12345678901234567891,"s":{"a":[1]}}': (Decimal("0.12345678901234567891"), '{"a":[1]}')},
        ),
        (
            "day date, raw binary",
            {'{"day":"2026-01-02","raw":"AP8="}': (date(2026, 1, 2), b"\0\xff"), '{"day":"2026"}': None},
        ),
        ("a int, A int, `it's $x.y` int, end int", {'{"A":1,"it\'s $x.y":2,"end":3}': (None, 1, 2, 3)}),
    ],
)
def test_other_schemas(spark, schema, expected):
    found = read(spark, expected, schema, "data", "size(errors) > 0")
    assert found == {payload: (value, value is None) for payload, value in expected.items()}


def test_variants(spark):
    if spark.version.startswith("3."):
        with pytest.raises(ValueError, match="schema 'variant' is invalid"):
            read(spark, ["1"], "variant")
        return
    expected = {'{"a":[1,"1"]}': ('{"a":[1,"1"]}',), '"on"': ('"on"',), "{}{}": (None,)}
    assert read(spark, expected, "variant", "to_json(data)") == expected
    nested = {'{"V":"1","n":2}': ('{"v":"1","n":2}',)}
    assert read(spark, nested, "v variant, n int", "to_json(data)") == nested


@pytest.mark.parametrize("kind", ["timestamp", "string"])
def test_times(spark, kind):
    micros = AT * 1_000_000
    expected = {
        f"{AT}": micros,
        f"{AT}.25": micros + 250_000,
        f"{AT}856": micros + 856_000,
        f'"{AT}856"': micros + 856_000,
        f"{AT}856123": micros + 856_123,
        f"{AT}856123000": micros + 856_123,
        '"2026-12-26T08:59:19Z"': micros,
        '"2026-12-26T03:59:19.5-05:00"': micros + 500_000,
        '"2026-12-26T08:59Z"': micros - 19_000_000,
        '"2026-12-26 09:59:19"': micros,
        '"2026-07-01T02:00"': int(datetime(2026, 7, 1, tzinfo=UTC).timestamp()) * 1_000_000,
        **dict.fromkeys(
            ['"23:59:00"', '"T10:00"', '"2026-13-01"', '"now"', "20261226085919", "1e300", "true"]
        ),
        f"{AT + 3_600}": None,
    }
    payloads = {f'{{"time":{text},"c":1}}': (value, value is None, 1) for text, value in expected.items()}
    columns = ("unix_micros(event_time)", "size(errors) = 1", "data.c")
    options = {"event_time": "data.time", "time_zone": "Europe/Berlin"}
    assert read(spark, payloads, f"time {kind}, c int", *columns, **options) == payloads


def test_event_times_of_other_types_and_their_tolerance(spark):
    ahead = AT + 3_600
    payloads = [f"{AT}000", f"{ahead}"]

    def seconds(schema, **options):
        found = read(spark, payloads, schema, "unix_seconds(event_time)", "errors.field", **options)
        return list(found.values())

    assert seconds("bigint", event_time="data") == [(AT, []), (None, ["event_time"])]
    assert seconds("double", event_time=F.col("data"), max_ahead=timedelta(hours=2)) == [
        (AT, []),
        (ahead, []),
    ]
    assert seconds("timestamp", event_time="data", max_ahead=None) == [(AT, []), (ahead, [])]
    assert seconds("bigint") == [(CAME_AT.timestamp(), [])] * 2
    with pytest.raises(ValueError, match="time zone 'Europe/Berln' is unknown"):
        seconds("timestamp", time_zone="Europe/Berln")


def test_the_default_event_time_is_that_of_a_spooled_publish(spark):
    given = records(spark, {"headers": [("published-at", b"1000")]})
    assert select_messages(given, "#").selectExpr("unix_seconds(event_time)").collect() == [(1,)]


def test_a_damaged_payload_is_flagged_or_read_as_python_reads_it(spark):
    chance, whole = (
        random.Random(30),
        '{"a":12.5,"n":{"b":[1,22],"s":"x y"},"other":{"k":[true,null]},"c":-3}',
    )
    payloads = {whole}
    while len(payloads) < 3_000:
        text = whole
        for _ in range(chance.randint(1, 2)):
            at = chance.randrange(len(text) + 1)
            text = text[:at] + chance.choice(["", *'{}[],:"e.-1 \n']) + text[at + chance.randint(0, 3) :]
        payloads.add(text)
    found = read(spark, payloads, "a double, n struct<b array<int>>, c int", "data", "size(errors) > 0")
    accepted = {payload: data for payload, (data, is_flagged) in found.items() if not is_flagged}
    assert 100 < len(accepted) < 2_000
    for payload, data in accepted.items():
        parsed = json.loads(payload)
        nested = parsed.get("n") and (parsed["n"]["b"],)
        assert data == (parsed.get("a"), nested, parsed.get("c")), payload


def test_a_wide_schema_with_conditions_on_its_fields(spark):
    names = [f"f{number}" for number in range(120)]
    given = records(spark, {"value": json.dumps(dict.fromkeys(names, 1)).encode()}, {"value": b'{"F7":2}'})
    typed = select_messages(given, "#", ", ".join(f"{name} double" for name in names))
    assert typed.where("data.f7 > 1 AND NOT malformed").select("offset").collect() == [(1,)]
