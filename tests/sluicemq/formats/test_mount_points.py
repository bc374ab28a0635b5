"""A mount point changes names, but not what they mean, and no name of one tenant means anything to another."""

from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts import presence_record
from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.formats.errors import TopicError
from sluicemq.formats.mount_points import MountPoint, parse_mount_point, split_client_id
from sluicemq.formats.topics import matches, parse_exclusive, parse_share, validate_topic

MOUNTS = [MountPoint(name) for name in ("a", "ab", "b/a", "b/b")]
LEVELS = ["a", "b", "ab", "", "$tenant", "$SYS", "$x"]
topics = st.lists(st.sampled_from(LEVELS), min_size=1, max_size=4).map("/".join).filter(bool)
filters = st.builds(
    lambda levels, tail: "/".join([*levels, *tail]),
    st.lists(st.sampled_from([*LEVELS, "+"]), max_size=4),
    st.sampled_from([[], ["#"]]),
).filter(bool)


@given(filters, topics)
def test_a_filter_matches_as_before_within_its_tenant_and_nothing_of_another(filter, topic):
    for mount in MOUNTS:
        assert matches(mount.filter(filter), mount.topic(topic)) == matches(filter, topic)
        assert mount.own_topic(mount.topic(topic)) == topic
    for mount, other in permutations(MOUNTS, 2):
        assert not matches(mount.filter(filter), other.topic(topic))
        assert mount.own_topic(other.topic(topic)) is None


@given(st.sampled_from(["", "$share/g/", "$share/$queue/", "$exclusive/"]), filters)
def test_a_shared_or_exclusive_filter_keeps_its_kind(prefix, plain):
    for mount, other in permutations(MOUNTS, 2):
        mounted = mount.filter(prefix + plain)
        assert mounted == prefix + mount.topic(plain)
        assert (mount.own_filter(mounted), other.own_filter(mounted)) == (prefix + plain, None)
        assert bool(parse_share(mounted) or parse_exclusive(mounted)) == bool(prefix)


@pytest.mark.parametrize("topic", ["a", "a/", "a/$x", "$tenant/a/x"])
def test_what_only_an_outsider_can_publish_has_no_own_name(topic):
    assert MountPoint("a").own_topic(topic) is None


@given(st.text(max_size=8) | st.sampled_from(["$tenant:b/a:x", "b:x", ":"]))
def test_a_client_id_tells_its_tenant(own_id):
    for mount in MOUNTS:
        assert split_client_id(mount.client_id(own_id)) == (mount.name, own_id)


@pytest.mark.parametrize("own_id", ["a/b", "x" * 65_500])
def test_presence_has_a_valid_topic_for_the_cluster_and_one_for_the_tenant(own_id):
    mount = MountPoint("kü/acme")
    change = PresenceChange(mount.client_id(own_id), "online", "resumed", 1, "gw1", None, "c", 1)
    (outside, _), (inside, payload) = presence_record.messages_of(change)
    for topic in outside, inside:
        validate_topic(topic)
    assert matches("$SYS/clients/+/state", outside)
    assert matches(mount.filter("$SYS/clients/+/state"), inside)
    assert b"acme" not in payload


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("a/+", "wildcard"),
        ("#", "wildcard"),
        ("$SYS", "begins with \\$"),
        ("t/${username}", "begins with \\$"),
        ("/", "empty level"),
        ("/a", "empty level"),
        ("a:b", "colon"),
        ("a\u00a0b", "invisible"),
        ("a ", "space"),
        ("ü" * 101, "200 bytes"),
    ],
)
def test_a_bad_mount_point_is_refused_with_the_reason(text, reason):
    with pytest.raises(TopicError, match=reason):
        parse_mount_point(text)
