"""Payloads as devices send them, converted to typed columns."""

import gzip
import json
import random
import zlib
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pytest
from pyspark.sql import Row
from pyspark.sql import functions as F  # noqa: N812

from bench.devices import lorawan_uplink, opc_ua_message
from sluicemq.spark.exploring.schemas import schema_of
from sluicemq.spark.payloads import containers
from sluicemq.spark.payloads.plain import plain_pattern
from sluicemq.spark.payloads.texts import MAX_TEXT_BYTES
from sluicemq.spark.selection import select_messages
from tests.sluicemq.spark.messages import CAME_AT, records

pytestmark = pytest.mark.integration

AT = 1_798_275_559
"""41 s before `CAME_AT`."""
NO_OBJECT, UNKNOWN = [("", "not exactly one JSON object")], [("", "no field of the schema")]


@pytest.fixture(params=[100, 0], ids=["small schema", "large schema"])
def any_size(request, monkeypatch):
    """Each of the two conversions for payloads that are not plain."""
    monkeypatch.setattr(containers, "MOST_EXPRESSIONS", request.param)


def read(spark, payloads, schema, *columns, **options):
    """The given columns by payload. Each is also read with a zero byte, with which it is not plain."""
    values = [payload if isinstance(payload, bytes) else payload.encode() for payload in payloads]
    given = records(spark, *({"value": value and value + end} for value in values for end in (b"", b"\0")))
    rows = select_messages(given.coalesce(1), "#", schema, **options).selectExpr("offset", *columns).collect()
    found = [tuple(row[1:]) for row in sorted(rows)]
    for payload, plain, rewritten in zip(payloads, found[::2], found[1::2], strict=True):
        assert plain == rewritten, payload
    return dict(zip(payloads, found[::2], strict=True))


def as_json(value):
    """A row or parsed JSON, with times as ISO text and without null fields."""
    if isinstance(value, Row | dict):
        fields = value if isinstance(value, dict) else value.asDict()
        return {name: as_json(field) for name, field in fields.items() if field is not None}
    if isinstance(value, datetime):
        return value.astimezone(UTC).isoformat()
    return list(map(as_json, value)) if isinstance(value, list) else value


@pytest.mark.usefixtures("any_size")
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
        '{"celsius":21.5,"CELSIUS":1}',
        '{"Celsius":21.5,"a,celsius":1,"":2}',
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
    expected[gzip.compress(b"{}")] = (None, True, [("", "compressed: read it with inflate=True")])
    assert read(spark, expected, "celsius double", "data", "malformed", "errors") == expected


@pytest.mark.usefixtures("any_size")
@pytest.mark.long
def test_a_bad_field_spares_the_others_at_any_depth(spark):
    schema = "id int, ENERGY struct<Power double, Volts array<int>>,"
    schema += "parts array<struct<on boolean>>, by map<string,tinyint>"
    expected = {
        '{"id":1,"energy":{"Power":[5,7],"volts":[230,"x",null]}}': (
            (1, (None, [230, None, None]), None, None),
            ["ENERGY.Power", "ENERGY.Volts[1]"],
        ),
        '{"id":1.5,"ENERGY":3,"parts":[{"ON":"off"},{"x":1},7],"by":{"a":200,"b":5.0}}': (
            (None, None, [(False,), (None,), None], {"a": None, "b": 5}),
            ["id", "ENERGY", "parts[2]", "by.a"],
        ),
        '{"ENERGY":{"Power":nan,"Volts":[]},"by":{}}': ((None, (None, []), None, {}), ["ENERGY.Power"]),
        '{"id":2,"ENERGY":{},"parts":[{"x":1}]}': ((2, (None, None), [(None,)], None), []),
        '{"ENERGY":{"Power":"x"},"by":{"a":"x"}}': (
            (None, None, None, {"a": None}),
            ["ENERGY.Power", "by.a"],
        ),
        '{"ENERGY":{"Power":"x"}}': (None, ["ENERGY.Power"]),
    }
    assert read(spark, expected, schema, "data", "errors.field") == expected
    in_order = {'{"c":"x","b":"x","a":"x"}': (["a", "b", "c"],)}
    assert read(spark, in_order, "a int, b double, c int", "errors.field") == in_order
    deep = {'[{"a":[{"B":[{"c":[1,"x"]}]}]}]': ([([([([1, None],)],)],)], ["[0].a[0].b[0].c[1]"])}
    schema = "array<struct<a:array<struct<b:array<struct<c:array<int>>>>>>>"
    assert read(spark, deep, schema, "data", "errors.field") == deep


@pytest.mark.long_repeats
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
    ],
)
def test_other_schemas(spark, schema, expected):
    found = read(spark, expected, schema, "data", "size(errors) > 0")
    assert found == {payload: (value, value is None) for payload, value in expected.items()}


@pytest.mark.usefixtures("any_size")
def test_other_types_and_names_of_fields(spark):
    schema = "d decimal(30,20), s string, day date, raw binary, a int, A int, `it's $x.y,z` int, end int"
    expected = {
        '{"d":0.12345678901234567891,"s":{"a":[1]}}': {
            "d": Decimal("0.12345678901234567891"),
            "s": '{"a":[1]}',
        },
        '{"day":"2026-01-02","raw":"AP8="}': {"day": date(2026, 1, 2), "raw": b"\0\xff"},
        '{"day":"2026"}': None,
        '{"A":1,"it\'s $x.y,z":2,"end":3}': {"A": 1, "it's $x.y,z": 2, "end": 3},
        '{"IT\'S $X.Y,Z":"2"}': {"it's $x.y,z": 2},
        "{'s':'is nan'}": {"s": "is nan"},
    }
    for payload, (data, is_flagged) in read(spark, expected, schema, "data", "size(errors) > 0").items():
        assert (as_json(data), is_flagged) == (expected[payload], data is None)


def test_compressed_payloads_are_inflated_up_to_the_limit(spark):
    largest = b"21.5".ljust(MAX_TEXT_BYTES)
    expected = dict.fromkeys([b"21.5", gzip.compress(largest), zlib.compress(b"21.5")], (21.5, []))
    expected |= {
        gzip.compress(largest + b" "): (None, ["more than 1,048,576 bytes when inflated"]),
        gzip.compress(b"21.5")[:-5]: (None, ["damaged compressed data"]),
        gzip.compress(b"\xff"): (None, ["not UTF-8"]),
        gzip.compress(b""): (None, ["empty"]),
        b"x^2": (None, ["not a number of type double"]),
    }
    assert read(spark, expected, "double", "data", "errors.reason", inflate=True) == expected


@pytest.mark.usefixtures("any_size")
@pytest.mark.long
def test_a_number_that_is_read_as_a_string_keeps_its_text(spark):
    numbers = [
        "12345678.5",
        "1.50",
        "0.0001",
        "1e3",
        "-0",
        "-0.0",
        "21.5",
        "3",
        "0.1234567890123456789",
        "1" * 30,
    ]
    payloads = {
        f'{{"v":{number},"n":{number},"in":{{"v":[{number}]}},"m":{{"k":{number}}}}}': number
        for number in numbers
    }
    schema = "v string, n double, `in` struct<v array<string>>, m map<string,string>"
    assert read(
        spark, payloads, schema, "data.v", "data.n", "data.`in`.v[0]", "data.m.k", "size(errors)"
    ) == {
        payload: (expected, float(expected), expected, expected, 0) for payload, expected in payloads.items()
    }
    nested = '{"v":1.50,"json":{"a":1.50,"b":"1.50"}}'
    assert read(spark, [nested], "v string, json string", "data.json") == {nested: ('{"a":1.50,"b":"1.50"}',)}


def test_variants(spark):
    if spark.version.startswith("3."):
        with pytest.raises(ValueError, match="schema 'variant' is invalid"):
            read(spark, ["1"], "variant")
        return
    expected = {'{"a":[1,"1"]}': ('{"a":[1,"1"]}',), '"on"': ('"on"',), "{}{}": (None,)}
    assert read(spark, expected, "variant", "to_json(data)") == expected
    nested = {'{"V":"1","n":2}': ('{"v":"1","n":2}',)}
    assert read(spark, nested, "v variant, n int", "to_json(data)") == nested


@pytest.mark.long_repeats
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


@pytest.mark.long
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


@pytest.mark.long
@pytest.mark.usefixtures("any_size")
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
    # Each type meets the values at the edges of the others. `read` compares both ways of reading them.
    kinds = ["int", "bigint", "float", "double", "boolean", "string", "timestamp"]
    kinds += ["tinyint", "smallint", "decimal(4,2)", "binary", "date", "timestamp_ntz"]
    edges = [
        127,
        128,
        -128,
        40_000,
        2**63,
        0.1,
        99.994,
        99.995,
        1e39,
        10**39,
        10**400,
        9 * 10**10,
        AT,
        f"{AT}000",
    ]
    edges += [True, "", "A", "AP==", "AP=8", "-INF", "2028-02-29", "2100-02-29", "2026-04-31"]
    edges += [
        f"2026-01-31T{time}" for time in ("24:00:00", "23:59:60", "23:59:59.123456789+0530", "01:00:00+19:00")
    ]
    payloads |= {
        json.dumps({f"k{number}": edge} | rest)
        for number in range(len(kinds))
        for edge in edges
        for rest in ({}, {"c": 1})
    }
    others = ", ".join(f"k{number} {kind}" for number, kind in enumerate(kinds))
    found = read(
        spark, payloads, f"{others}, a double, n struct<b array<int>>, c int", "data", "size(errors) > 0"
    )
    accepted = {payload: data for payload, (data, is_flagged) in found.items() if not is_flagged}
    assert 100 < len(accepted) < 2_000
    for payload, data in accepted.items():
        parsed = json.loads(payload)
        nested = (parsed["n"].get("b"),) if "n" in parsed else None
        assert data[-3:] == (parsed.get("a"), nested, parsed.get("c")), payload


@pytest.mark.long
def test_wide_and_nested_messages_are_plain_and_read_whole(spark):
    payloads = [make(number, CAME_AT)[1] for make in (lorawan_uplink, opc_ua_message) for number in range(6)]
    given = records(spark, *({"value": payload} for payload in [*payloads, b'{"FCNT":2}', b'{"fCnt":-1}']))
    typed = select_messages(given.coalesce(1), "#", schema_of(payloads, AT))
    rows = typed.where("size(errors) = 0 AND NOT malformed AND (data.fCnt >= 0 OR data.fCnt IS NULL)")
    is_plain = F.col("payload").cast("string").rlike(plain_pattern(typed.schema["data"].dataType))
    found = [(as_json(data), plain) for data, plain in rows.select("data", is_plain).collect()]
    assert found == [*((json.loads(payload), True) for payload in payloads), ({"fCnt": 2}, False)]


@pytest.mark.long
def test_a_wide_schema_with_conditions_on_its_fields(spark):
    names = [f"f{number}" for number in range(400)]
    given = records(spark, {"value": json.dumps(dict.fromkeys(names, 1)).encode()}, {"value": b'{"F7":2}'})
    typed = select_messages(given.coalesce(1), "#", ", ".join(f"{name} double" for name in names))
    assert typed.where("data.f7 > 1 AND NOT malformed").select("offset").collect() == [(1,)]


SCALARS = [
    [0, -7, 21.5, 1e-7, 1e300],
    [2_500_000_000],
    [1, 2**53 + 1, -(2**63)],
    [0.5, 2**53 + 1, 2**64 + 1],
    [True, False],
    ["", " a ", "007", "nan", "null", '["\\\n\té😀]', "{}"],
    [CAME_AT.isoformat()],
    [CAME_AT.isoformat(), "0000-00-00T00:00:00", "2026-02-30T00:00:00Z", "2026-01-01T00:00:00+25:00"],
]
NAMES = ["t", "T", "timestamp", "a.b", "", "`", '"', "\\", "é", "(", "select", "1", "${x}", "\n"]


def device(chance, depth):
    """A function that makes values of one random shape, with gaps."""
    shape = chance.choice(["scalar", "object", "object", "array", "mixed"]) if depth else "scalar"
    scalars = chance.choice(SCALARS)
    parts = {name: device(chance, depth - 1) for name in chance.sample(NAMES, 4) if depth}

    def make(is_whole=False):
        if shape == "object":
            return {name: part(is_whole) for name, part in parts.items() if is_whole or chance.random() < 0.6}
        if shape == "array":
            return [next(iter(parts.values()))(is_whole) for _ in range(chance.randint(is_whole, 2))]
        return chance.choice([*scalars, None, *([[1], {"x": "y"}, 3] if shape == "mixed" else [])])

    return make


def is_kept(sent, found):
    if isinstance(found, str) and not isinstance(sent, str):
        return as_json(json.loads(found)) == sent
    if isinstance(sent, dict):
        return sent.keys() == found.keys() and all(is_kept(sent[name], found[name]) for name in sent)
    if isinstance(sent, list):
        return len(sent) == len(found) and all(map(is_kept, sent, found, strict=True))
    return sent == found


@pytest.mark.long
def test_an_inferred_schema_reads_its_sample_without_an_error_or_a_loss(spark):
    chance = random.Random(44)
    devices = {f"d{number}": device(chance, 3) for number in range(40)}
    payloads = [
        json.dumps({name: make(is_whole=number == 0)}, ensure_ascii=number == 1).encode()
        for name, make in devices.items()
        for number in range(6)
    ]
    for payload, (data, errors) in read(spark, payloads, schema_of(payloads, AT), "data", "errors").items():
        assert errors == [], payload
        assert is_kept(as_json(json.loads(payload)), as_json(data)), payload
