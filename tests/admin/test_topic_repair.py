"""What the audit finds, and how it is repaired."""

from collections import Counter
from unittest.mock import Mock

import pytest

from admin.errors import AdminError
from admin.topic_audit import REPLICATION, TopicAudit, is_advisory
from admin.topic_repair import is_harmless, obstacle, plan_replicas, repair_topics
from sluicemq.contracts.kafka_topics import MIN_IN_SYNC, KafkaTopics
from sluicemq.contracts.syncing import FLUSH, SYNCED, UNSYNCED, VOLATILE
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.kafka_io.admin.topic_admin import Broker, TopicState

NAMES = KafkaTopics()


def state(name, replicas, defaults=()):
    return TopicState(name, replicas, {}, {"max.message.bytes": "4000000", MIN_IN_SYNC: "2"} | dict(defaults))


def audit_of(*states, replication=None, overrides=""):
    return TopicAudit(
        NAMES, {state.name: state for state in states}, TopicOverrides.parse(overrides), replication
    )


def test_every_topic_under_the_prefix_needs_the_replication_of_the_publishes():
    later = {
        NAMES.downlink("unlisted"),
        NAMES.application("a"),
        NAMES.application_share("a/+"),
        "tbmq._other",
    }
    audit = audit_of(state(NAMES.publishes, [[1, 2, 3]]), *(state(name, [[1]]) for name in later))
    assert {
        difference.topic for difference in audit.differences([]) if difference.setting == REPLICATION
    } == later


@pytest.mark.parametrize(
    ("setting", "value", "overrides", "wanted"),
    [
        (MIN_IN_SYNC, "2", "", []),
        (MIN_IN_SYNC, "1", "", ["2"]),
        (MIN_IN_SYNC, "3", "", ["2"]),
        (MIN_IN_SYNC, "1", f"{MIN_IN_SYNC}=", []),
        ("cleanup.policy", "compact", "", ["delete"]),
        ("unclean.leader.election.enable", "true", "", ["false"]),
        ("max.message.bytes", "1048588", "", ["3145728"]),
        ("retention.ms", "5", "", []),
    ],
)
def test_unsafe_cluster_defaults(setting, value, overrides, wanted):
    audit = audit_of(state(NAMES.application("a"), [[1, 2, 3]], {setting: value}), overrides=overrides)
    assert [difference.wanted for difference in audit.differences([])] == wanted


@pytest.mark.parametrize(
    ("replicas", "found", "overrides", "wanted"),
    [
        ([1], UNSYNCED, "", [SYNCED]),
        ([1], SYNCED, "", []),
        ([1], VOLATILE, "", []),
        ([1], SYNCED, str(TopicOverrides.unsynced()), [UNSYNCED]),
        ([1, 2, 3], UNSYNCED, "", []),
    ],
)
def test_a_topic_with_one_replica_is_synced(replicas, found, overrides, wanted):
    audit = audit_of(state(NAMES.application("a"), [replicas], {FLUSH: found}), overrides=overrides)
    differences = audit.differences([])
    assert [difference.wanted for difference in differences] == wanted
    assert all(is_harmless(audit, difference) == (difference.wanted == SYNCED) for difference in differences)


def test_warnings_about_the_cluster():
    audit = audit_of(state(NAMES.publishes, [[1]]))
    assert list(audit.warnings(brokers=1, auto_creates=False)) == []
    creation, replication = audit.warnings(brokers=3, auto_creates=True)
    assert "auto.create.topics.enable" in creation
    assert "--replication-factor 3" in replication


def test_new_replicas_keep_the_leader_and_spread_over_racks_and_brokers():
    brokers = [Broker(number, f"rack{number % 3}") for number in range(6)]
    audit = audit_of(state(NAMES.publishes, [[0]] * 4), replication=3)
    planned = plan_replicas(audit, brokers).values()
    assert all(
        replicas[0] == 0 and {brokers % 3 for brokers in replicas} == {0, 1, 2} for replicas in planned
    )
    assert Counter(brokers for replicas in planned for brokers in replicas[1:]) == {1: 2, 2: 2, 4: 2, 5: 2}
    with pytest.raises(AdminError, match="start the others"):
        plan_replicas(audit, brokers[:2])


def test_replicas_are_never_removed():
    assert plan_replicas(audit_of(state(NAMES.publishes, [[1, 2, 3]]), replication=1), [Broker(1)]) == {}


def test_min_in_sync_is_raised_only_after_the_data_is_copied():
    audit = audit_of(state(NAMES.publishes, [[1]], {MIN_IN_SYNC: "1"}), replication=3)
    admin = Mock()
    repair_topics(admin, audit, audit.differences([]), {(NAMES.publishes, 0): [1, 2, 3]})
    calls = [name for name, arguments, _ in admin.mock_calls if arguments[0]]
    assert calls == ["reassign", "await_reassignments", "configure"]
    admin.configure.assert_called_with({NAMES.publishes: {MIN_IN_SYNC: "2"}})


def test_markers_that_an_earlier_release_keeps_for_a_day_are_a_warning_that_needs_no_confirmation():
    def found(name, value):
        audit = audit_of(state(name, [[1]], {"delete.retention.ms": value}))
        wanted = [topic for topic in NAMES.shared() if topic.name == name]
        [difference] = [
            difference
            for difference in audit.differences(wanted)
            if difference.setting == "delete.retention.ms"
        ]
        return is_advisory(difference), obstacle(audit, difference) is None

    assert found(NAMES.edges, "86400000") == found(NAMES.share_states, "86400000") == (True, True)
    assert found(NAMES.sessions, "172800000") == (False, False)
