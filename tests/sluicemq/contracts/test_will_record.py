"""Wills in record headers: golden bytes, the published headers and malformed records."""

from dataclasses import replace

import pytest

from sluicemq.contracts import publish_record
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.session_event import ConnectRequested, encode, headers_of
from sluicemq.contracts.session_record import StoredWill
from sluicemq.contracts.session_record import encode as encode_record
from sluicemq.contracts.will_record import Will, decode
from sluicemq.contracts.will_record import encode as encode_will
from sluicemq.formats.errors import RecordError

PROPERTIES = MessageProperties(
    message_expiry=10,
    payload_format=1,
    content_type="text/plain",
    response_topic="r",
    correlation_data=b"\0\xff\x10",
    user_properties=(("k", "1"), ("k", "2"), ("a", "")),
)
MESSAGE = PublishRecord("st/ü", b"off", "tv", "gw1", 1, retain=True, properties=PROPERTIES)
WILL = Will("st/ü", b"off", tuple(publish_record.encode_headers(MESSAGE)), 5)


def test_golden_bytes() -> None:
    assert encode_will(Will("a/ü", b"\0", (("client-id", b"tv"), ("qos", b"1")), 5)) == [
        ("will-topic", "a/ü".encode()),
        ("will-delay", b"5"),
        ("will-payload", b"\0"),
        ("client-id", b"tv"),
        ("qos", b"1"),
    ]


def test_a_will_is_not_part_of_the_json() -> None:
    connect = ConnectRequested("gw1", "b1", "c1", True, 0, 5, "DEVICE", 7)
    assert encode(replace(connect, will=WILL)) == encode(connect)
    assert headers_of(connect) == []
    assert encode_record(StoredWill("c1", WILL, 9)) == b'{"connection":"c1","due_at_ms":9}'


def test_a_will_is_published_unchanged_and_its_expiry_starts_then() -> None:
    record = publish_record.decode(WILL.topic.encode(), WILL.payload, WILL.published("c1", 1_000))
    assert record == replace(MESSAGE, properties=replace(PROPERTIES, published_at_ms=1_000))
    assert WILL.published("c1", 1_000)[-1] == ("will", b"c1")
    assert WILL.qos == 1
    assert Will("t", b"").published("c1", 1) == [("will", b"c1")]


def test_records_without_a_will() -> None:
    assert decode([]) is None
    assert decode([("other", b"1")]) is None


@pytest.mark.parametrize(
    "headers",
    [
        [("will-topic", b"t")],
        [("will-topic", b"t"), ("will-payload", b""), ("will-delay", b"0")],
        [("will-topic", b"t"), ("will-delay", b"x"), ("will-payload", b"")],
        [("will-topic", b"\xff"), ("will-delay", b"0"), ("will-payload", b"")],
    ],
)
def test_malformed_wills_are_rejected(headers: list[tuple[str, bytes | None]]) -> None:
    with pytest.raises(RecordError):
        decode(headers)
