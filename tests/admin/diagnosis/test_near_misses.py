"""The mistake in a filter that nearly matches."""

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from admin.diagnosis.near_misses import nearest_miss
from sluicemq.formats.topics import matches


@pytest.mark.parametrize(
    ("filter", "topic", "mistake", "says"),
    [
        ("Plant/+/set", "plant/7/set", "case", "case"),
        ("/plant/#", "plant/7/set", "slash", "slash"),
        ("plant/7/set", "plant/7/set/", "slash", "slash"),
        ("plant/7/set\u00a0", "plant/7/set", "space", "space"),
        ("plant/+", "plant/7/set", "level", "lacks the topic's level 'set'"),
        ("plant/set", "plant/7/set", "level", "lacks the topic's level '7'"),
        ("site/plant/7/#", "plant/7/set/now", "level", "a level that the topic lacks: 'site'"),
        ("plant/8/#", "plant/7/set/now", "level", "'8' where the topic has '7'"),
        ("#", "$SYS/uptime", "dollar", "wildcard"),
    ],
)
def test_the_mistake_is_named(filter, topic, mistake, says):
    miss = nearest_miss(["other/things", filter], topic)
    assert (miss.filter, miss.mistake) == (filter, mistake)
    assert says in miss.detail


@pytest.mark.parametrize("filter", ["lamp", "lamps/+", "plant/8/get", "+/+", "a/#"])
def test_an_unrelated_filter_is_no_near_miss(filter):
    assert nearest_miss([filter], "plant/7/set") is None


@given(st.lists(st.sampled_from("abc"), min_size=2, max_size=6), st.data())
def test_any_edit_of_one_level_is_found(levels, data):
    at = data.draw(st.integers(0, len(levels) - 1))
    replacement = data.draw(st.sampled_from([[], ["x"], ["x", levels[at]]]))
    filter, topic = "/".join([*levels[:at], *replacement, *levels[at + 1 :]]), "/".join(levels)
    assume(not matches(filter, topic))
    assert nearest_miss([filter], topic).mistake == "level"
