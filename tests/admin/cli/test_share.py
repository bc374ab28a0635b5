"""`sluicemq share` on a real Kafka, and its errors in one sentence."""

from collections.abc import Callable

import pytest
from typer.testing import CliRunner

from admin.cli.main import app
from admin.kafka_topics import topic_administration
from admin.share_entities import compare
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.identity.shared_subscriptions import SharedSubscription
from tests.admin.cli.identity_command import Command, Result
from tests.conftest import LiveKafka

run = CliRunner().invoke


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["$share/g/a"], "includes a share group"),
        (["$queue/a"], "includes a share group"),
        (["a/#/b"], "# must be the last level"),
        (["a", "--topic-prefix", "a b"], "prefix"),
        (["a", "--properties", "x"], "topic property"),
    ],
)
def test_invalid_arguments_are_rejected(sluicemq: Command, arguments: list[str], error: str) -> None:
    shown = sluicemq.without_database()("share create --kafka 127.0.0.1:1", *arguments).err
    assert error in shown
    assert shown.count("\n") == 1


NAMES = KafkaTopics("p")
HASHED = NAMES.application_share("a_b")


def test_topics_are_compared_with_the_database() -> None:
    topics = [
        KafkaTopic(NAMES.application_share("both"), 3),
        KafkaTopic(NAMES.application_share("more"), 6),
        KafkaTopic(NAMES.application_share("kafka/+"), 2),
        KafkaTopic(HASHED, 2),
    ]
    stored = [SharedSubscription("both", 3), SharedSubscription("more", 4), SharedSubscription("x_y", 5)]
    found = {
        difference.filter: (difference.partitions, difference.difference)
        for difference in compare(NAMES, topics, stored)
    }
    assert found == {
        "both": (3, ""),
        "more": (6, "4 partitions in the database"),
        "kafka/+": (2, "not in the database"),
        None: (2, "not in the database"),
        "x_y": (5, "no Kafka topic"),
    }
    [named] = compare(NAMES, topics[3:], [SharedSubscription("a_b", 2)])
    assert (named.filter, named.difference) == ("a_b", "")


@pytest.mark.integration
def test_create_list_remove(kafka: LiveKafka, unique: Callable[[str], str]) -> None:
    prefix = unique("share")
    where = ["--kafka", kafka.bootstrap, "--topic-prefix", prefix]
    wanted = KafkaTopics(prefix).of_application_share(
        "a/+/#", 3, {"retention.ms": "5000", "segment.ms": "10000"}
    )
    made = ["share", "create", "a/+/#", *where, "--partitions", "3", "--properties", "retention.ms:5000"]
    assert run(app, made).exit_code == 0
    assert run(app, made).exit_code == 0
    assert run(app, ["share", "create", "a_b", *where]).exit_code == 0
    with topic_administration(kafka.bootstrap) as administration:
        assert administration.existing([wanted.name]) == [
            TopicOverrides.parse("flush.messages=1").apply(wanted)
        ]
    listed = run(app, ["share", "list", *where]).output
    assert "a/+/#" in listed
    assert KafkaTopics(prefix).application_share("a_b")[:20] in listed
    assert run(app, ["share", "remove", "a/+/#", *where]).exit_code == 0
    assert "a/+/#" not in run(app, ["share", "list", *where]).output
    assert run(app, ["share", "remove", "a/+/#", *where]).exit_code == 1


class Sharing:
    """`sluicemq share` with a database, on Kafka topics under a prefix of the test's own."""

    def __init__(self, command: Command, kafka: LiveKafka, prefix: str) -> None:
        self.names = KafkaTopics(prefix)
        self.where = ["--kafka", kafka.bootstrap, "--topic-prefix", prefix]
        self.kafka = kafka
        self.command = command

    def __call__(self, line: str) -> Result:
        """Run it; it must succeed."""
        return self.command.works(f"share {line}", *self.where)

    def listed(self) -> dict[str, tuple[str, str]]:
        """Filter → (partitions, mismatch)."""
        rows = [line.split("│") for line in self("list").out.splitlines() if line.startswith("│")]
        return {row[1].strip(): (row[2].strip(), row[4].strip()) for row in rows}

    def make_topic(self, filter: str, partitions: int) -> None:
        """Create only the Kafka topic."""
        with topic_administration(self.kafka.bootstrap) as administration:
            administration.create([self.names.of_application_share(filter, partitions)])

    def lose_topic(self, filter: str) -> None:
        """Delete only the Kafka topic, if it exists, and wait until it leaves the metadata."""
        name = self.names.application_share(filter)
        with topic_administration(self.kafka.bootstrap) as administration:
            administration.remove(name)
            while administration.existing([name]):
                pass


@pytest.fixture
def share(sluicemq: Command, kafka: LiveKafka, unique: Callable[[str], str]) -> Sharing:
    return Sharing(sluicemq, kafka, unique("share"))


@pytest.mark.integration
def test_differences_are_listed_and_reconciled(share: Sharing) -> None:
    share("create a/+ --partitions 3")
    share("create a_b --partitions 2")
    assert share.listed() == {"a/+": ("3", ""), "a_b": ("2", "")}  # the name of a_b's topic is a hash
    assert "agree" in share("reconcile").err
    share.make_topic("late", 5)
    share.make_topic("l_t", 1)
    share.lose_topic("a/+")
    assert share.listed() == {
        "a/+": ("3", "no Kafka topic"),
        "a_b": ("2", ""),
        "late": ("5", "not in the database"),
        "?": ("1", "not in the database"),
    }
    assert "share reconcile" in share("list").err
    told = share.command("share reconcile", *share.where)
    assert (told.status, "hash" in told.err) == (1, True)
    share("create l_t")
    assert share.listed() == {"a/+": ("3", ""), "a_b": ("2", ""), "late": ("5", ""), "l_t": ("1", "")}
    assert "no database" in share.command.without_database().fails("share reconcile", *share.where, status=2)
    assert share.command("share list", *share.where).out.count("?") == 2


@pytest.mark.integration
def test_create_and_remove_when_kafka_and_database_differ(share: Sharing) -> None:
    share("create a --partitions 3")
    assert "keeps its 3 partitions; --partitions 2 is ignored" in share("create a --partitions 2").err
    share.lose_topic("a")
    share("create a")  # with the partitions that the database has
    assert share.listed() == {"a": ("3", "")}
    share.lose_topic("a")
    assert "previously 3" in share("create a --partitions 2").err
    assert share.listed() == {"a": ("2", "")}
    share.lose_topic("a")
    share("remove a")
    share.make_topic("b", 1)
    share("remove b")
    share.lose_topic("b")
    assert share.command("share remove b", *share.where).status == 1
    assert share.listed() == {}
