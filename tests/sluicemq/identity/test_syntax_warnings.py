"""Warnings for rules that are valid, but probably written in the other syntax."""

import pytest

from sluicemq.identity.answers import Rules
from sluicemq.identity.rules import syntax_warnings


@pytest.mark.parametrize("marker", ["(?deny)", "(?filter)"])
@pytest.mark.parametrize("filter", ["secret/.*", "admin/*", "*", "a/.*/b", "secret.*", "a/[^/]*"])
def test_a_filter_with_regex_or_glob_wildcards_gets_a_warning(marker, filter):
    [warning] = syntax_warnings(Rules(publish=(marker + filter,)))
    assert repr(filter) in warning
    assert "+ and #" in warning


@pytest.mark.parametrize("rule", ["(?deny)secret/#", "(?filter)a/+/v1.2", "secret/.*"])
def test_a_rule_in_its_own_syntax_gets_none(rule):
    assert syntax_warnings(Rules(subscribe=(rule,))) == []
