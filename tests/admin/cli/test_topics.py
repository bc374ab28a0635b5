"""`sluicemq topics` on one broker; tests/cluster covers replication."""

from unittest.mock import Mock

import pytest

from admin.kafka_topics import topic_administration
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError
from sluicemq.kafka_io.topics import check_cleanup_policies
from tests.admin.topic_states import as_first_released, wait_for_setting

pytestmark = pytest.mark.integration


@pytest.fixture
def names(unique):
    return KafkaTopics(unique("topics"))


@pytest.fixture
def where(kafka, names):
    return f"--kafka {kafka.bootstrap} --topic-prefix {names.prefix}"


@pytest.fixture
def administration(kafka):
    with topic_administration(kafka.bootstrap) as administration:
        yield administration


def test_upgrade_from_topics_with_default_segments(sluicemq, administration, names, where, kafka):
    administration.create(as_first_released(names))
    check_cleanup_policies(kafka.bootstrap, names)
    assert "topics repair" in sluicemq.works(f"topics create {where}").err
    assert "segment.bytes" in sluicemq.works(f"topics repair {where} --dry-run").out
    assert sluicemq(f"topics check {where}").status == 1
    sluicemq.works(f"topics repair {where}")
    wait_for_setting(administration, names.removed_applications, "segment.bytes", str(16 << 20))
    sluicemq.works(f"topics check {where}")
    states = administration.states(names).values()
    compacted = [state for state in states if state.effective["cleanup.policy"] == "compact"]
    assert max(int(topic.effective["segment.bytes"]) for topic in compacted) <= 64 << 20


def test_repair_restores_compaction_but_deletes_nothing_unasked(
    sluicemq, administration, names, where, kafka
):
    administration.create(
        [KafkaTopic(names.subscriptions, 2), KafkaTopic(names.publishes, 4, {"retention.ms": "-1"})]
    )
    with pytest.raises(KafkaNotReadyError, match=f"{names.subscriptions}.*topics repair"):
        check_cleanup_policies(kafka.bootstrap, names)
    assert sluicemq(f"topics create {where}").status == 1

    repaired = sluicemq(f"topics repair {where}")
    assert repaired.status == 1
    assert "--topic-config msg.all:retention.ms=604800000" in repaired.err
    wait_for_setting(administration, names.subscriptions, "cleanup.policy", "compact")
    check_cleanup_policies(kafka.bootstrap, names)
    sluicemq.works(f"topics check {where} --topic-config msg.all:retention.ms=-1")

    sluicemq.works(f"topics repair {where} --topic-config msg.all:retention.ms=604800000")
    wait_for_setting(administration, names.publishes, "retention.ms", "604800000")


def test_settings_can_be_left_out_or_overridden(sluicemq, administration, names, kafka, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_TOPIC_CONFIG", "segment.bytes=;delete.retention.ms=;min.compaction.lag.ms=")
    file = sluicemq.file("client.properties", f"bootstrap.servers={kafka.bootstrap}")
    options = (
        f"--kafka-config {file} --topic-prefix {names.prefix} --topic-config sys.state:segment.bytes=52428800"
    )
    sluicemq.works(f"topics create {options}")
    sluicemq.works(f"topics check {options}")
    found = administration.states(names)
    assert found[names.retained].config.keys() == {"cleanup.policy", "flush.messages", "max.message.bytes"}
    assert found[names.states].config["segment.bytes"] == "52428800"


def test_errors_name_the_remedy(sluicemq, where):
    assert "lower replication factor" in sluicemq.fails(
        f"topics create {where} --replication-factor 3", status=1
    )
    assert "--topic-config" in sluicemq.fails(
        f"topics create {where} --topic-config segment.bytes=x", status=1
    )
    assert "is fixed" in sluicemq.fails(f"topics create {where} --topic-config cleanup.policy=", status=2)
    assert "--kafka" in sluicemq.fails("topics check", status=2)


def test_ordering_rules_are_stored_and_shown(sluicemq, where, monkeypatch):
    assert "{name}" in sluicemq.fails(f"topics create {where} --ordering-rule a/<id>/#", status=2)
    rules = "--ordering-rule sparkplug --ordering-rule a/{id}/#"
    shown = "Ordering rules: spBv1.0/{group}/+/{node}/#, a/{id}/#"
    assert shown in sluicemq.works(f"topics create {where} {rules} --partitions 1").err
    assert shown in sluicemq.works(f"topics check {where} {rules}").err
    assert shown in sluicemq.works(f"topics describe {where}").out
    assert "cannot change" in sluicemq.fails(f"topics check {where} --ordering-rule none", status=1)

    monkeypatch.setattr("admin.cli.topics.read_rules", Mock(side_effect=KafkaAccessError("denied")))
    assert "Warning: denied" in sluicemq.works(f"topics create {where}").err
    assert "denied" in sluicemq.fails(f"topics check {where} {rules}", status=1)


def test_topics_of_an_edge(sluicemq, administration, names, where):
    assert "add --node" in sluicemq(f"topics create {where} --role edge").err
    edge, uplink = f"{where} --node site1 --role edge", names.uplink("site1")
    administration.create([*names.shared(), KafkaTopic(uplink, 1)])
    incomplete = sluicemq(f"topics check {edge}")
    assert (incomplete.status, names.events("site1") in incomplete.out) == (1, True)
    assert uplink in sluicemq.works(f"topics repair {where}").out
    wait_for_setting(administration, uplink, "max.message.bytes", str(3 << 20))
    sluicemq.works(f"topics create {edge}")
    sluicemq.works(f"topics check {edge}")
    assert uplink in sluicemq.works(f"topics describe {where}").out


def test_another_partition_count_names_a_remedy_that_works(sluicemq, where):
    sluicemq.works(f"topics create {where} --partitions 1 --session-partitions 2")
    for command in ("create", "check"):
        result = sluicemq(f"topics {command} {where} --partitions 4 --session-partitions 4")
        assert result.status == 1
        assert "topics repair" not in result.err
        assert "give --partitions 1 --session-partitions 2, or" in result.err
        sluicemq.works(f"topics {command} {where} --partitions 1 --session-partitions 2")


def test_the_number_of_devices_sizes_only_a_new_cluster(sluicemq, administration, names, where, monkeypatch):
    sluicemq.works(f"topics create {where} --devices 200000")
    monkeypatch.setenv("SLUICEMQ_DEVICES", "1000000")
    for command in ("create", "check"):
        sluicemq.works(f"topics {command} {where}")
    topics = administration.existing([names.sessions, names.session_requests, names.persisted])
    assert [topic.partitions for topic in topics] == [8, 8, 8]
