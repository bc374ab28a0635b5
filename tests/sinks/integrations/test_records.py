"""The transforms of both directions."""

import itertools

import pytest

from sinks.integrations.records import Limits, encode_for_inbox, encode_for_kafka
from sluicemq.configuration.integrations.kafka import FromKafka, ToKafka
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord, decode, encode_headers
from sluicemq.formats.topics import stays_within_level
from tests.sluicemq.spark.messages import CAME_AT, records

pytestmark = pytest.mark.integration

LIMITS = Limits(2_000, 4_000)


def message(topic, payload=b"x", pairs=(("line", "7"),)):
    properties = MessageProperties(content_type="text/plain", user_properties=pairs)
    record = PublishRecord(topic, payload, "pump", "gw1", 1, True, properties=properties)
    return {"key": topic.encode(), "value": payload, "headers": encode_headers(record)}


def test_messages_become_keyed_records(spark):
    table = ToKafka(topic="t", filter="site/+qos/#rest", key="{qos}:{rest}:{client_id}:{property.line}")
    given = records(
        spark,
        message("other"),
        {"key": None},
        message("site/ü/a/b"),
        message("site/a", pairs=()),
        message("site/a", b"x" * 2_000),
        message("site/a", b"x" * 4_000),
    )
    good, keyless, large, huge = encode_for_kafka(given, "out", table, LIMITS).collect()
    assert (good.key, good.value, good.problem, good.diverted) == ("ü:a/b:pump:7", b"x", None, None)
    assert {name: value.decode() for name, value in good.headers} == {
        "id": "0:2",
        "topic": "site/ü/a/b",
        "client-id": "pump",
        "published-at": f"{CAME_AT.timestamp():.0f}000",
        "qos": "1",
        "retain": "1",
        "content-type": "text/plain",
        "user-property:line": "7",
    }
    assert keyless.problem == "a user property of the key is missing"
    assert large.diverted.value == b"x" * 2_000
    assert huge.diverted.value == b"x" * 200
    assert dict(huge.diverted.headers) == {
        "diverted-reason": b"it exceeds the topic's limit of 2000 bytes",
        "diverted-by": b"out",
        "diverted-id": b"0:5",
        "diverted-cut": b"1",
    }


def test_a_record_gives_a_valid_message_or_is_kept(spark):
    table = FromKafka(topic="t", mqtt_topic="{key}/{header.kind}/{value.to.id}", qos=2, headers="trace")
    headers = [("kind", b"set"), ("trace", b"t1"), ("trace", None), ("retain", b"1"), ("binary", b"\xff")]
    good = {"key": b"d", "value": b'{"to": {"id": 7}}', "headers": headers}
    keys = ["".join(signs) for size in range(3) for signs in itertools.product("aü/+#$\0\n", repeat=size)]
    values = [
        None,
        b"",
        b"\xff",
        b"\0\0\0{",
        b"[" * 1_500,
        b'{"to": {"id": null}}',
        rb'{"to": {"id": "\ud800/"}}',
    ]
    values.append(rb'{"to": {"id": "/\ud800"}}')
    bad = [
        *(({"key": key.encode()}, "{key}") for key in keys if not stays_within_level(key)),
        *(({"value": value}, "{value.to.id}") for value in values),
        ({"key": None}, "{key} is missing"),
        ({"key": b"\xff"}, "{key} is not one topic level"),
        ({"headers": None}, "{header.kind} is missing"),
        ({"headers": [*headers, ("trace", b"\xff")]}, "user property"),
        ({"headers": [*headers, ("client-id", b"sluicemq-integration-in")]}, "loops"),
        ({"value": good["value"].ljust(2_000)}, "packet limit is 2000"),
    ]
    keys = list(filter(stays_within_level, keys))
    given = [good | {"key": key.encode()} for key in keys] + [good | fields for fields, _ in bad]
    rows = encode_for_inbox(records(spark, *given), "in", table, LIMITS).collect()

    for offset, (key, row) in enumerate(zip(keys, rows, strict=False)):
        properties = MessageProperties(user_properties=(("kafka-id", f"0:{offset}"), ("trace", "t1")))
        assert row.problem is None
        assert decode(row.key.encode(), row.value, row.headers) == PublishRecord(
            f"{key}/set/7", good["value"], "sluicemq-integration-in", qos=2, properties=properties
        )
    for (fields, reason), row in zip(bad, rows[len(keys) :], strict=True):
        key, value, original = (good | fields).values()
        assert reason in row.problem
        assert (row.diverted.key, row.diverted.value, row.diverted.headers[:-3]) == (
            key,
            value,
            original or [],
        )
