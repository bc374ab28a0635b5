"""A stack on an embedded or an existing Kafka."""

import pytest

from admin.cli.up import StopRequested, up
from admin.demo.topics import random_prefix, temporary_topics
from admin.errors import AdminError, UsageError
from admin.kafka_topics import topic_administration
from admin.stack.data_folder import DataFolder
from admin.stack.embedded import StackOptions, embedded_stack
from admin.stack.stack_kafka import StackKafka, bind_data_folder
from admin.stack.supervisor import Part
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.kafka_config.security import PasswordLogin
from sluicemq.kafka_io import KafkaConnection
from tests.admin.topic_states import as_first_released, wait_for_setting, wait_until


def test_components_get_the_path_and_no_secret(tmp_path):
    connection = KafkaConnection("fake:1", tmp_path, login=PasswordLogin("PLAIN", "user", "hunter2"))
    overrides = TopicOverrides.parse("segment.bytes=")
    part = StackKafka(connection, KafkaTopics("mine"), overrides, is_embedded=False).attach(
        Part("p", ["run"])
    )
    assert part.command == ["run", "--topic-prefix", "mine"]
    assert part.environment == {
        "SLUICEMQ_KAFKA_CONFIG": str(tmp_path),
        "SLUICEMQ_TOPIC_CONFIG": str(overrides),
    }


def test_components_of_an_embedded_broker_ignore_an_inherited_file(monkeypatch):
    monkeypatch.setenv("SLUICEMQ_KAFKA_CONFIG", "production.properties")
    embedded = StackKafka(KafkaConnection("fake:1"), KafkaTopics(), TopicOverrides(), is_embedded=True)
    for name, value in embedded.attach(Part("p", [])).environment.items():
        monkeypatch.setenv(name, value)
    assert KafkaConnection.load("fake:1") == embedded.connection


@pytest.mark.parametrize("other", [("two", "tbmq"), ("one", "mine"), (None, "tbmq")])
def test_a_used_data_folder_stays_with_its_cluster_and_prefix(tmp_path, other):
    data = DataFolder(tmp_path, lock=-1)
    bind_data_folder(data, *other)  # A start that failed early binds nothing.
    bind_data_folder(data, "one", "tbmq")
    data.router.mkdir()
    with pytest.raises(UsageError, match="offsets of topic prefix tbmq on Kafka cluster one"):
        bind_data_folder(data, *other)
    bind_data_folder(data, "one", "tbmq")


@pytest.mark.integration
def test_a_folder_without_a_binding_belongs_to_its_embedded_broker(tmp_path, kafka):
    data = DataFolder(tmp_path, lock=-1)
    data.kafka.mkdir()
    options = StackOptions(tmp_path, kafka=KafkaConnection(kafka.bootstrap))
    with pytest.raises(UsageError, match="its embedded broker"), embedded_stack(options):
        pass


@pytest.mark.integration
def test_existing_partition_counts_are_adopted(kafka, unique):
    names, warnings = KafkaTopics(unique("adopt")), []
    existing = StackKafka(KafkaConnection(kafka.bootstrap), names, TopicOverrides(), is_embedded=False)
    with topic_administration(kafka.bootstrap) as administration:
        administration.create(
            [topic for topic in names.shared(2, 1, 3, 1, 1, 1) if topic.name != names.sessions]
        )
        assert existing.prepare_topics(["gw1"], None, warnings.append) == 2
        assert administration.states(names)[names.sessions].partitions == 3
    assert warnings == []
    with pytest.raises(AdminError, match="--partitions 2"):
        existing.prepare_topics(["gw1"], 4, warnings.append)


@pytest.mark.integration
def test_older_topics_are_upgraded_only_on_the_embedded_broker(kafka, unique):
    names, warnings = KafkaTopics(unique("older")), []
    where = KafkaConnection(kafka.bootstrap), names, TopicOverrides()
    with topic_administration(kafka.bootstrap) as administration:
        administration.create(as_first_released(names))
        StackKafka(*where, is_embedded=False).prepare_topics([], None, warnings.append)
        assert "topics repair" in warnings[0]
        assert "segment.bytes" not in administration.states(names)[names.sessions].config
        StackKafka(*where, is_embedded=True).prepare_topics([], 4, warnings.append)
        wait_for_setting(administration, names.sessions, "segment.bytes", str(16 << 20))
        with pytest.raises(AdminError, match="--max-packet-size"):
            StackKafka(*where, is_embedded=False, max_packet_size=4 << 20).prepare_topics([], 4, print)
        StackKafka(*where, is_embedded=True, max_packet_size=4 << 20).prepare_topics([], 4, print)
        wait_for_setting(administration, names.persisted, "max.message.bytes", str(6 << 20))


@pytest.mark.integration
def test_an_interrupted_demo_deletes_its_own_topics_only(kafka):
    prefix = random_prefix("demo")
    with topic_administration(kafka.bootstrap) as administration:
        administration.create([KafkaTopic(f"{prefix}.a", 1), KafkaTopic(f"{prefix}x.a", 1)])
        with (
            pytest.raises(KeyboardInterrupt),
            temporary_topics(KafkaConnection(kafka.bootstrap), prefix, print),
        ):
            raise KeyboardInterrupt
        wait_until(lambda: administration.admin.names(prefix) == [f"{prefix}x.a"])


@pytest.mark.long_repeats
@pytest.mark.integration
@pytest.mark.parametrize(
    ("folders", "flag", "expected"),
    [([], None, 1), ([], 3, 3), (["0", "1", "2", "3"], None, 4), (["0", "1", "2.5f3a-delete"], None, 2)],
)
def test_up_gives_only_a_new_folder_one_partition(tmp_path, monkeypatch, folders, flag, expected):
    for suffix in folders:
        (tmp_path / "kafka" / "log" / f"tbmq.msg.all-{suffix}").mkdir(parents=True)
    launched = []

    def stop_before_starting(launcher, *_):
        launched.append(launcher.partitions)
        raise StopRequested

    monkeypatch.setattr("admin.stack.embedded._Launcher.start_data_path", stop_before_starting)
    monkeypatch.setattr("admin.cli.up.STOP_SIGNALS", ())
    up(data=tmp_path, port=0, partitions=flag, admin=False, store=f"sqlite:///{tmp_path}/store.db")
    assert launched == [expected]
