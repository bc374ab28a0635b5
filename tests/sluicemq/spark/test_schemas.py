"""Inferring schemas, without Spark."""

import gzip
import json

import pytest

from sluicemq.spark.exploring.schemas import schema_of
from tests.sluicemq.spark.messages import CAME_AT


@pytest.mark.parametrize(
    ("payloads", "schema"),
    [
        ([b"21", b"21.5", b"offline"], "double"),
        ([b"ON", b"OFF"], "string"),
        ([b'[{"a":true}]', b"[]"], "array<struct<a boolean>>"),
        (
            [b'\xef\xbb\xbf{"a":nan,"info":"nan"}\0', b'{"A":1,"b-c":null}'],
            "a double, info string, `b-c` string",
        ),
        (
            [b'{"ts":1798275559856,"count":1798275559,"id":9007199254740993}'],
            "ts timestamp, count double, id bigint",
        ),
        ([b'{"p":5}', b'{"p":[5,7]}', b"{broken"], "p string"),
        ([b'{"k%d":1}' % number for number in range(300)], "map<string, double>"),
        ([b'{"\\u001b[2J":1}'], "map<string, double>"),
        ([b"\xff", b"[" * 100_000], None),
        ([b'{"timestamp":2500000000,"ts":1000000000}'], "timestamp double, ts double"),
        ([b'{"t":5,"T":21.5}', b'{"T":1}'], "t double, T double"),
        ([b'{"a":"2026-1-2 03:04+01","b":"0000-00-00T00:00:00"}'], "a timestamp, b string"),
        ([b'{"iccid":89490200001234567891,"tags":{}}'], "iccid string, tags map<string, string>"),
        ([b'{"rssi":{"A4:C1:38:00:11:22":-70}}'], "rssi map<string, double>"),
        ([json.dumps({f"T{tag}": {"v": 1} for tag in range(40)}).encode()], "map<string, struct<v double>>"),
        ([b'{"cpu":{"101":1.5,"102":2.5}}'], "cpu map<string, double>"),
        ([b'{"10.0.0.1":1,"2026-01-02":2,"0x1F":3,"-4":4}'], "map<string, double>"),
        ([b'{"1":1,"pm2.5":2}'], "`1` double, `pm2.5` double"),
        ([gzip.compress(b'{"a":1}')], "a double"),
    ],
)
def test_schemas(payloads, schema):
    assert schema_of(payloads, CAME_AT.timestamp()) == schema
