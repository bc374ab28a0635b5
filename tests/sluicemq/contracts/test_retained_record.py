"""Retained records and copies of them: golden headers, and what is read back."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts import persisted_record, retained_record
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.retained_record import COPIES, Acceptance, RetainedRecord
from sluicemq.contracts.shared_record import SOURCES
from sluicemq.formats.errors import RecordError

RECORD = RetainedRecord(
    PublishRecord(
        "a/b", b"21.5", "c", "gw1", 1, True, 5, MessageProperties(user_properties=(("id", "9:9"),))
    ),
    2,
    17,
    Acceptance(40, was_due=True),
)
PUBLISHED = [
    ("client-id", b"c"),
    ("node", b"gw1"),
    ("protocol", b"5"),
    ("qos", b"1"),
    ("retain", b"1"),
    ("user-property:id", b"9:9"),
]


def test_golden_headers() -> None:
    headers = retained_record.encode_headers(RECORD)
    assert headers == [*PUBLISHED, ("accepted-at", b"40 due"), ("id", b"2:17")]
    assert retained_record.decode(b"a/b", b"21.5", headers) == RECORD


@pytest.mark.parametrize(
    ("noted", "timestamp", "at_ms"), [(None, 70, 70), (None, -1, 0), (b"50", 70, 50), (b"90", 70, 70)]
)
def test_a_record_without_its_time_counts_from_the_earliest_that_is_known(noted, timestamp, at_ms) -> None:
    published_at = [("published-at", noted)] if noted else []
    headers = [*PUBLISHED, *published_at, ("subscriptions-read", b"40,3"), ("id", b"2:17")]
    assert retained_record.decode(b"a/b", b"21.5", headers, timestamp).accepted == Acceptance(at_ms)


def test_a_tombstone_is_a_deletion() -> None:
    deletion = retained_record.decode(b"a/b", None, retained_record.encode_headers(RECORD))
    assert deletion.is_deletion
    assert not RECORD.is_deletion


@pytest.mark.parametrize(
    "headers",
    [
        None,
        PUBLISHED,
        [("accepted-at", b"1"), ("id", b"x")],
        [("accepted-at", b"1,x"), ("id", b"1:2")],
        [("id", b"1:2"), ("accepted-at", b"1")],
    ],
)
def test_malformed_retained_records_are_rejected(headers: list[tuple[str, bytes | None]] | None) -> None:
    with pytest.raises(RecordError):
        retained_record.decode(b"t", b"", headers)


@pytest.mark.parametrize("key", [None, b"", b"a/+", b"#", b"a\0b", b"\xff", b"x" * 65_536])
def test_a_key_that_is_not_a_topic_is_rejected(key: bytes | None) -> None:
    with pytest.raises(RecordError):
        retained_record.decode(key, b"", retained_record.encode_headers(RECORD))


@given(
    st.builds(Acceptance, st.integers(0, 1 << 53), st.booleans()),
    st.integers(0, 1000),
    st.integers(0, 1 << 60),
)
def test_retained_records_round_trip(accepted: Acceptance, partition: int, offset: int) -> None:
    record = RetainedRecord(RECORD.record, partition, offset, accepted)
    assert retained_record.decode(b"a/b", b"21.5", retained_record.encode_headers(record)) == record


def test_a_copy_is_a_persisted_message_and_never_a_duplicate() -> None:
    headers = retained_record.encode_copy_headers(RECORD, "a/+", "c1")
    assert headers == [
        *PUBLISHED,
        ("subscribed", b"c1"),
        ("topic", b"a/b"),
        ("id", b"2000002:17"),
        ("filter", b"a/+"),
    ]
    copy = persisted_record.decode(5, b"c", b"21.5", headers)
    assert isinstance(copy, Message)
    place = copy.source_partition, copy.source_offset
    assert retained_record.is_copy(copy.source_partition)
    assert [retained_record.is_copy_for(copy.headers, id) for id in ("c1", "c2")] == [True, False]
    repeats = Repeats()
    before = repeats.to_json()
    assert not any(repeats.is_repeat(*place, "c", "a/+") for _ in range(2))
    assert repeats.to_json() == before


def test_no_other_source_is_taken_for_a_copy() -> None:
    assert not any(map(retained_record.is_copy, (0, SOURCES, SOURCES + 999, 1 << 56)))
    assert retained_record.is_copy(COPIES)
