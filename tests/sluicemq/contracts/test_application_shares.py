"""Shared-subscription topic names are reversible, unique and valid in Kafka."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts.application_shares import (
    MAX_TARGET,
    SOURCES,
    TARGET_PATTERN,
    GroupDeduplication,
    consumer_group,
    filter_of,
    is_of_application_share,
    share_target,
    source_of,
)
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.formats.errors import RecordError

levels = st.one_of(
    st.sampled_from(["a", "b", "+", "#", "slw", "mlw", "", "-", "a_b", "a.b", "$SYS", "é", "id-" + "0" * 32]),
    st.text("abZ09-", min_size=1, max_size=60),
)
filters = st.lists(levels, min_size=1, max_size=5).map("/".join).filter(bool)


@pytest.mark.parametrize(
    ("filter", "target"),
    [
        ("a", "a"), ("sensors/+/data-1", "sensors.slw.data-1"), ("#", "mlw"), ("+/x/#", "slw.x.mlw"),
        ("A/b", "A.b"),
    ],
)  # fmt: skip
def test_plain_filters_get_reversible_names(filter: str, target: str) -> None:
    assert share_target(filter) == target
    assert filter_of(target) == filter


@pytest.mark.parametrize(
    "filter", ["slw", "a/mlw", "/a", "a//b", "a_b", "a.b", "é", "$SYS/x", "x" * 101, "id-" + "a" * 32, "a b"]
)
def test_other_filters_get_hashed_names(filter: str) -> None:
    target = share_target(filter)
    assert re.fullmatch("id-[0-9a-f]{32}", target)
    assert filter_of(target) is None


@given(filters, filters)
def test_names_are_unique_and_valid_in_kafka(first: str, other: str) -> None:
    target = share_target(first)
    assert re.fullmatch(TARGET_PATTERN, target)
    assert len(target) <= MAX_TARGET
    assert filter_of(target) in (first, None)
    assert (target == share_target(other)) is (first == other)
    assert len(KafkaTopics("p" * 100).application_share(first)) <= 249


def test_an_invalid_target_has_no_filter() -> None:
    assert filter_of("a_b") is None
    assert filter_of("") is None


@given(*[st.sampled_from(["a", "b-", "share", "id-" + "0" * 32, "a.b", "é"])] * 2, filters, filters)
def test_consumer_group_names_are_unique(
    group: str, other_group: str, filter: str, other_filter: str
) -> None:
    group_id = consumer_group("p", group, share_target(filter))
    other = consumer_group("p", other_group, share_target(other_filter))
    assert (group_id == other) is ((group, filter) == (other_group, other_filter))


def test_source_numbers_are_unique_and_in_their_range() -> None:
    places = [(topic, group, partition) for topic in "xy" for group in ("g", "h") for partition in range(4)]
    sources = {source_of(*place) for place in places}
    assert len(sources) == len(places)
    assert all(SOURCES <= source < 2 * SOURCES for source in sources)
    assert all(map(is_of_application_share, sources))
    assert not is_of_application_share(1_000_000)


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 5))))
def test_marks_agree_with_deduplication_for_one_filter(places: list[tuple[int, int]]) -> None:
    marks, oracle = GroupDeduplication(), Repeats()
    for place in places:
        assert marks.is_repeat(*place) is oracle.is_repeat(*place, "", "f")
        marks = GroupDeduplication.from_text(marks.to_text())


@pytest.mark.parametrize("text", ["x", "1", "1:2:3", "1:x"])
def test_malformed_marks_are_rejected(text: str) -> None:
    with pytest.raises(RecordError):
        GroupDeduplication.from_text(text)


def test_share_topic_name_and_settings() -> None:
    topic = KafkaTopics("p").of_application_share("a/+", 6, {"retention.ms": "1"})
    assert (topic.name, topic.partitions) == ("p.msg.app.shared.a.slw", 6)
    assert topic.config["retention.ms"] == "1"
    assert int(topic.config["max.message.bytes"]) >= 3 << 20
