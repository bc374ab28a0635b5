"""Overrides of topic settings."""

import pytest

from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.formats.errors import ContractError


def test_the_last_matching_rule_wins():
    overrides = TopicOverrides.parse("segment.bytes=; sys.*:segment.bytes=7 ;p.msg.all:retention.ms=-1;")

    def config(name):
        return overrides.apply(KafkaTopic(name, 1, {"segment.bytes": "1"})).config

    assert config("p.client.session") == {}
    assert config("p.sys.state") == {"segment.bytes": "7"}
    assert config("p.msg.all") == {"retention.ms": "-1"}
    assert TopicOverrides.parse(str(overrides)) == overrides


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ("segment.bytes", "NAME=VALUE"),
        ("segment.bytes:1", "NAME=VALUE"),
        ("segment.bytes=1,segment.ms=2", "separate"),
        ("cleanup.policy=", "is fixed"),
        ("msg.all:max.message.bytes=9999999", "is fixed"),
        ("unclean.leader.election.enable=TRUE", "lose"),
        ("delete.retention.ms=0", "at least"),
        ("min.compaction.lag.ms=soon", "at least"),
    ],
)
def test_invalid_and_unsafe_rules_are_rejected(rule, message):
    with pytest.raises(ContractError, match=message):
        TopicOverrides.parse(rule)


def test_only_the_topics_of_frequent_transactions_may_keep_markers_for_minutes():
    short = {
        topic.name for topic in KafkaTopics().shared() if topic.config.get("delete.retention.ms") == "600000"
    }
    assert short == {"tbmq.msg.shared.state", "tbmq.sys.edges", "tbmq.sys.positions"}
    TopicOverrides.parse("sys.edges:delete.retention.ms=600000;p.msg.shared.state:delete.retention.ms=900000")
    for rule in ("", "sys.*:", "*.sys.edges:", "client.session:", "msg.uplink.sys.edges:"):
        with pytest.raises(ContractError, match="at least 86400000"):
            TopicOverrides.parse(f"{rule}delete.retention.ms=600000")
    with pytest.raises(ContractError, match="at least 600000"):
        TopicOverrides.parse("sys.edges:delete.retention.ms=1000")


def test_one_retention_applies_to_all_messages_and_segments_follow_it():
    names = KafkaTopics()
    topics = [
        *names.shared(),
        *names.of_edge("e"),
        names.of_application("a"),
        names.of_application_share("f"),
    ]
    for topic in topics:
        config = TopicOverrides.keeping("2h").apply(topic).config
        if ".msg." in topic.name and topic.config.get("retention.ms") == "604800000":
            assert config["retention.ms"] == "7200000"
        else:
            assert config.get("retention.ms") == topic.config.get("retention.ms")
        if "retention.ms" in config:
            assert 2 * int(config["segment.ms"]) <= int(config["retention.ms"])


@pytest.mark.parametrize("text", ["7", "9m", "a week", "-1d"])
def test_an_invalid_retention_is_rejected(text):
    with pytest.raises(ContractError, match="such as 12h"):
        TopicOverrides.keeping(text)
