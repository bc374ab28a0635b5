"""Rules written as MQTT filters, compared with the reference matcher."""

from itertools import product

import pytest

from sluicemq.formats.topics import covers, matches, overlaps
from sluicemq.identity.answers import Rules
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY, FILTER
from sluicemq.identity.patterns import check_pattern
from sluicemq.identity.rules import Permissions, check_rules


def paths(levels, depth):
    return ["/".join(path) for length in range(1, depth + 1) for path in product(levels, repeat=length)]


def test_covering_and_overlapping_agree_with_sets_of_topics():
    topics = [topic for topic in paths(["a", "b", "$s", ""], 4) if topic]
    stems = paths(["a", "$s", "+", ""], 2)
    filters = {"#", *stems, *(f"{stem}/#" for stem in stems)} - {""}
    matched = {filter: {topic for topic in topics if matches(filter, topic)} for filter in filters}
    for first, second in product(filters, repeat=2):
        assert covers(first, second) == (matched[first] >= matched[second]), (first, second)
        assert overlaps(first, second) == bool(matched[first] & matched[second]), (first, second)


@pytest.mark.parametrize("marker", [FILTER, DENY])
def test_no_valid_pattern_starts_with_a_marker(marker):
    with pytest.raises(InvalidError):
        check_pattern(marker + "a")


def test_deny_wins_behind_every_prefix():
    rules = (".*", DENY + "a/secret/#")
    permissions = Permissions(Rules(rules, rules), "c", "u")
    assert permissions.publish("a/open") == permissions.subscribe("a/open/#") == ".*"
    for topic in ("a/secret", "$delayed/5/a/secret/x"):
        assert permissions.publish(topic) is None
    for filter in ("#", "a/+", "$share/g/a/secret", "$queue/a/#", "$exclusive/a/secret"):
        assert permissions.subscribe(filter) is None


@pytest.mark.parametrize("client_id", ["+", "#", "x/y", "", "$x"])
def test_an_unusable_name_gains_nothing(client_id):
    for rules in ((FILTER + "a/${clientid}/#",), (FILTER + "#", DENY + "a/${clientid}/#")):
        assert Permissions(Rules(rules), client_id, "u").publish("a/x/y") is None


@pytest.mark.parametrize(
    "filter", ["", "a/#/b", "a+", "${user}", "$share/g/a", "a" * 1001, "\udcff"], ids=range(7)
)
def test_invalid_filters_are_rejected(filter):
    with pytest.raises(InvalidError):
        check_rules(Rules((FILTER + filter,)))
