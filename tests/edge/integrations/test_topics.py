"""Which messages cross a bridge, and under which names."""

import pytest

from edge.integrations.echoes import ECHO_SECONDS, MAX_EXPECTED, Echoes
from edge.integrations.errors import RejectedError
from edge.integrations.topic_map import TopicMap
from sluicemq.configuration.integrations.bridge import BridgedTopics


@pytest.mark.parametrize(
    ("here", "there"), [("a/x/y", "b/c/x/y"), ("a/", "b/c/"), ("a", "b/c"), ("a/a/", "b/c/a/")]
)
def test_prefixes_are_exchanged(here, there):
    topics = [BridgedTopics(filter="#", direction="both", local_prefix="a/", remote_prefix="b/c/")]
    assert (TopicMap(topics, "out").translate(here), TopicMap(topics, "in").translate(there)) == (there, here)
    assert TopicMap(topics, "out").translate(there) is None


@pytest.mark.parametrize("topic", ["r", "r/", "r/$delayed/1/a", "r/$SYS/a"])
def test_a_remote_topic_cannot_leave_its_filter(topic):
    with pytest.raises(RejectedError):
        TopicMap([BridgedTopics(filter="#", direction="in", remote_prefix="r/")], "in").translate(topic)


def test_redundant_filters_are_not_subscribed():
    entries = ("a/#", 0, "out"), ("a/b", 0, "both"), ("a/c", 1, "out"), ("d", 1, "in")
    topics = [
        BridgedTopics(filter=filter, qos=qos, direction=direction) for filter, qos, direction in entries
    ]
    assert TopicMap(topics, "out").filters == {"a/#": 0, "a/c": 1}


def test_each_sent_message_cancels_one_equal_message_for_a_while():
    echoes = Echoes()
    for now in 0, ECHO_SECONDS, ECHO_SECONDS:
        echoes.expect("a", b"x", 1, now)
    assert not echoes.take("a", b"x", 0, ECHO_SECONDS)
    assert [echoes.take("a", b"x", 1, ECHO_SECONDS) for _ in range(4)] == [True, True, True, False]
    echoes.expect("a", b"x", 1, ECHO_SECONDS)
    assert not echoes.take("a", b"x", 1, 3 * ECHO_SECONDS)


def test_expectations_are_bounded():
    echoes = Echoes()
    for number in range(2 * MAX_EXPECTED + 1):
        echoes.expect(str(number), b"", 0, 0)
    assert [echoes.take(str(number), b"", 0, 0) for number in (0, MAX_EXPECTED)] == [False, True]
