"""Ordering rules, and the partitions that they choose."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts import state_record
from sluicemq.contracts.ordering import BY_RECORD_KEY, DEFAULT_RULES, OrderingRules, TopicPartitioner
from sluicemq.contracts.partitioner import partition_of
from sluicemq.formats.errors import ContractError, RecordError
from sluicemq.formats.mount_points import MountPoint
from sluicemq.formats.topics import matches

CRC32_CHECK = 0xCBF43926  # the standard check value, of "123456789"


def partitions(rules, *topics):
    partitioner = TopicPartitioner(OrderingRules.parse(rules), 1 << 32)
    return {partitioner.partition(topic.encode()) for topic in topics}


def test_a_sparkplug_node_and_its_devices_share_a_partition():
    own = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/DBIRTH/n/d", "spBv1.0/g/DDATA/n/e", "spBv1.0/g/NDEATH/n"
    assert len(partitions(["sparkplug"], *own)) == 1
    assert len(partitions(["sparkplug"], *own, "spBv1.0/h/NDATA/n", "spBv1.0/g/NDATA/m")) == 3


def test_nodes_spread_over_the_partitions():
    partitioner = TopicPartitioner(DEFAULT_RULES, 4)
    found = [partitioner.partition(b"spBv1.0/g/NDATA/n%d" % number) for number in range(400)]
    assert min(map(found.count, range(4))) > 80


@pytest.mark.parametrize(
    ("rule", "topic"),
    [("none", "spBv1.0/g/NDATA/n"), ("sparkplug", "spBv1.0/STATE/host"), ("sparkplug", "spBv1x0/g/NDATA/n")],
)
def test_other_topics_keep_kafkas_partition(rule, topic):
    assert partitions([rule], topic) == {partition_of(topic.encode(), 1 << 32)}


def test_the_hash_is_crc32_of_the_named_levels():
    assert partitions(["cmd/{id}", "state/+/{id}/#"], "cmd/123456789", "state/x/123456789/y") == {CRC32_CHECK}
    assert partitions(["sparkplug"], "spBv1.0/g/NDATA/n") == {0x0ACF7085}
    assert partitions(["alarms/#"], "alarms", "alarms/a/b") == {0x5A4F8645}


def test_the_first_matching_rule_applies():
    assert partitions(["a/+/{id}", "a/{id}/+"], "a/b/123456789") == {CRC32_CHECK}


@given(
    st.lists(st.sampled_from(["a", "", "$é", ".", "+", "{k}"]), max_size=2),
    st.sampled_from(["#", "+", "{k}", "+/a"]),
    st.lists(st.lists(st.sampled_from(["a", "", "$é", "\n"]), min_size=1, max_size=4), min_size=10),
)
def test_rules_match_like_topic_filters(levels, last, topics):
    pattern = "/".join([*levels, last])
    partitioner = TopicPartitioner(OrderingRules((pattern,), below_mount_points=False), 2)
    for topic in filter(None, map("/".join, topics)):
        is_keyed = partitioner.for_producer(topic.encode()) != BY_RECORD_KEY
        assert is_keyed == matches(pattern.replace("{k}", "+"), topic)


RULES = ["sparkplug", "config/{id}", "commands/{id}/#", "alarms/#", "$aws/things/{id}/#", "{site}/line/+"]
RELATED = [
    ("spBv1.0/g/NBIRTH/n", "spBv1.0/g/DDATA/n/alarms"),
    ("config/7", "commands/7/config/8"),
    ("alarms", "alarms/a/b"),
    ("$aws/things/7/shadow", "$aws/things/7/jobs"),
    ("north/line/1", "north/line/2"),
]


@given(st.lists(st.sampled_from(["a", "é", "."]), min_size=1, max_size=60).map("/".join))
def test_related_topics_share_a_key_below_any_mount_point_but_not_across_two(name):
    for related in RELATED:
        own, other = (partitions(RULES, *map(MountPoint(each).topic, related)) for each in (name, "other"))
        assert len(own) == 1
        assert own != other


def test_the_rules_of_an_earlier_release_keep_their_partitions():
    stored = OrderingRules.decode(b'{"rules": ["devices/{id}/#", "{tenant}/meters/{id}/#"]}')
    before, after = (TopicPartitioner(rules, 1 << 32) for rules in (stored, OrderingRules(stored.patterns)))
    assert before.for_producer(b"acme/devices/7/state") == BY_RECORD_KEY
    assert before.partition(b"devices/123456789") == after.partition(b"devices/123456789") == CRC32_CHECK
    assert before.partition(b"acme/meters/7") == after.partition(b"acme/meters/7")


@pytest.mark.parametrize(
    ("rules", "message"),
    [
        (["a/<id>/#"], "key level"),
        (["a/dev-{id}/#"], "key level"),
        (["a/{id}/*"], "wildcards"),
        (["a/#/{id}"], "last level"),
        (["sparkplugb"], "only one topic"),
        (["$share/g/a/#"], "omit"),
        (["none", "a/#"], "alone"),
        ([""], "Invalid"),
        (["\x1b/#"], "printable"),
        ([f"{number}/#" for number in range(33)], "at most 32"),
    ],
)
def test_invalid_rules(rules, message):
    with pytest.raises(ContractError, match=message):
        OrderingRules.parse(rules)


def test_the_rules_record_round_trips():
    key, value = DEFAULT_RULES.encode()
    rules = b'["spBv1.0/{group}/+/{node}/#", "{tenant}/spBv1.0/{group}/+/{node}/#"]'
    assert value == b'{"rules": %b, "below_mount_points": true}' % rules
    assert OrderingRules.decode(value) == DEFAULT_RULES
    assert key != DEFAULT_RULES.encode()[0]
    with pytest.raises(RecordError):  # so readers of status records skip it
        state_record.decode(key, value)


@pytest.mark.parametrize(
    "value", [b"\xff", b"[]", b'{"rules": "#"}', b'{"rules": [1]}', b'{"rules": ["#/a"]}']
)
def test_malformed_records(value):
    with pytest.raises(RecordError):
        OrderingRules.decode(value)
