"""`sluicemq topics acls`; tests/cluster applies its output to Kafka's authorizer."""

import json
import shlex

import pytest

from sluicemq.contracts.kafka_topics import KafkaTopics


def test_an_edge_writes_only_its_uplink(sluicemq):
    rows = json.loads(sluicemq.works("topics acls --node s1 --topic-prefix p --application a/b --json").out)
    assert {row["principal"] for row in rows} == {"User:s1"}
    assert [row["name"] for row in rows if row["operation"] == "Write"] == ["p.msg.uplink.s1"]
    assert [(row["operation"], row["name"]) for row in rows if not row["name"].endswith(".s1")] == [
        ("Read", KafkaTopics("p").application("a/b")),
        ("Describe", "sluicemq-gateway"),
    ]


def test_a_principal_stays_one_argument(sluicemq):
    principal = "User:CN=O'Neil site,O=$HOME"
    lines = sluicemq.works("topics acls --node s1 --principal", principal).out.splitlines()
    assert {shlex.split(line)[2] for line in lines} == {principal}


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ("--node '*'", "node id"),
        ("--node a --principal a", "TYPE:NAME"),
        ("--node a --application ''", "empty"),
    ],
)
def test_invalid_options(sluicemq, options, cause):
    result = sluicemq("topics acls", *shlex.split(options))
    assert (result.status, result.out) == (2, "")
    assert cause in result.err
