"""Encoding rows as records of the inbox."""

import re

import pytest

from sluicemq.columns.publishing import encode_messages
from tests.sluicemq.spark.messages import COLUMNS

INVALID = [
    ({"topic": "a/+"}, "a/+"),
    ({"topic": "a\0\n"}, "0\\n"),
    ({"topic": ""}, "Cannot publish"),
    ({"topic": None}, "Cannot publish"),
    ({"topic": "é" * 40_000}, "65535"),
    ({"topic": "$SYS/x"}, "reserved"),
    ({"topic": "$delayed/soon/a"}, "$delayed/soon/a"),
    ({"topic": "$delayed/1/$SYS/a"}, "reserved"),
    ({"qos": 3}, "qos is 3"),
    ({"message_expiry": -1}, "message_expiry is -1"),
    ({"response_topic": "#"}, "response_topic"),
    ({"content_type": "\0"}, "content_type"),
    ({"correlation_data": b"x" * 65_536}, "correlation_data"),
    ({"user_properties": {"k": None}}, "user property"),
    ({"payload": "x" * 200_000}, "packet limit is 100000"),
]


@pytest.mark.long
def test_each_invalid_field_is_rejected_with_its_reason(spark):
    rows = [{"topic": "t", "payload": ""} | fields for fields, _ in INVALID]
    rows.append({"topic": "$delayed/5/t", "payload": ""})
    # One plan, with a partition for each row.
    table = spark.createDataFrame(spark.sparkContext.parallelize(rows, len(rows)), COLUMNS)
    encoded = encode_messages(table, 0, False, 100_000).rdd
    for number, (_, reason) in enumerate(INVALID):
        with pytest.raises(Exception, match=re.escape(reason)):
            spark.sparkContext.runJob(encoded, list, [number])
    (valid,) = spark.sparkContext.runJob(encoded, list, [len(INVALID)])
    assert valid.key.encode() == b"$delayed/5/t"
