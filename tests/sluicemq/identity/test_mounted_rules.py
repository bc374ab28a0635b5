"""Translated rules decide about each of the cluster's topics as they did before the move."""

from contextlib import suppress
from dataclasses import replace
from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sluicemq.formats.mount_points import MountPoint
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY, FILTER
from sluicemq.identity.mounted_rules import RulesOnMove, with_moved_rules
from sluicemq.identity.rules import Permissions, check_rules
from tests.seeds import examples

TOPICS = ["/".join(levels) for depth in (1, 2, 3) for levels in product("abc", repeat=depth)]
LEVELS = st.sampled_from(["a", "b", "+", "${username}"])
FILTERS = st.builds(
    lambda levels, last: "/".join([*levels, last]), st.lists(LEVELS, max_size=3), LEVELS | st.just("#")
)
RULES = st.lists(st.builds(str.__add__, st.sampled_from([FILTER, DENY]), FILTERS), max_size=4).map(tuple)


def login(rules, mount_point=""):
    return BasicCredentials(name="a", username="a", rules=Rules(rules, None), mount_point=mount_point)


def allowed(credentials, topics):
    check_rules(credentials.rules)
    permissions = Permissions(credentials.rules, "c", "a")
    return [permissions.publish(topic) is not None for topic in topics]


@settings(max_examples=examples(200))
@given(RULES, st.sampled_from(["a", "b/a"]))
def test_a_translation_names_the_same_topics_of_the_cluster(rules, mount_point):
    in_cluster = list(map(MountPoint(mount_point).topic, TOPICS))
    outside, inside = login(rules), login(rules, mount_point)
    assert allowed(with_moved_rules(outside, inside, RulesOnMove.TRANSLATE), TOPICS) == allowed(
        outside, in_cluster
    )
    assert allowed(with_moved_rules(inside, outside, RulesOnMove.TRANSLATE), in_cluster) == allowed(
        inside, TOPICS
    )
    with suppress(InvalidError):  # Without a choice, the move is refused, or it lifts no denial.
        moved = with_moved_rules(outside, inside, None)
        denials = login((".*", *(rule for rule in rules if rule.startswith(DENY))))
        assert all(
            was or not is_now
            for was, is_now in zip(allowed(denials, in_cluster), allowed(moved, TOPICS), strict=True)
        )


@pytest.mark.parametrize(
    ("rule", "is_refused"),
    [
        ("plant/.*", False),
        (".*", False),
        ("north/.*", True),
        ("n.*", True),
        ("x?north/a", True),
        ("a|north/b", True),
    ],
)
def test_a_pattern_that_may_name_the_mount_point_needs_a_choice_and_has_no_translation(rule, is_refused):
    before = login((rule,))
    after = replace(before, mount_point="north")
    assert with_moved_rules(before, after, RulesOnMove.KEEP) == after
    if not is_refused:
        assert with_moved_rules(before, after, None) == after
        return
    for choice in None, RulesOnMove.TRANSLATE:
        with pytest.raises(InvalidError, match="translate"):
            with_moved_rules(before, after, choice)
