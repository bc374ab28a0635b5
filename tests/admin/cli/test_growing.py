"""`sluicemq topics grow` changes nothing until each precondition holds, and names the one that does not."""

from contextlib import closing

import pytest

from admin.share_entities import entity_topic
from sluicemq.contracts import delayed_record, state_record, subscription_record, typed_json
from sluicemq.contracts.application_shares import consumer_group, share_target
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.contracts.router_record import KEY, POSITIONS, PositionRecord
from sluicemq.contracts.state_record import IntegrationState
from sluicemq.contracts.subscription_record import APPLICATION_KIND, SubscriptionRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.ordering import propose_rules, read_rules
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics, partition_count
from sluicemq.kafka_io.writing import Writer
from tests.edge.gateway.delivery.devices.client import message_headers

pytestmark = pytest.mark.integration

GROW = "topics grow --partitions 3 --timeout 0"


@pytest.fixture
def topics(sluicemq, kafka, unique, monkeypatch):
    topics = KafkaTopics(unique("grow"))
    monkeypatch.setenv("TB_KAFKA_SERVERS", kafka.bootstrap)
    monkeypatch.setenv("TB_KAFKA_TOPIC_PREFIX", topics.prefix)
    assert "topics create" in sluicemq.fails(GROW, status=1)
    sluicemq.works("topics create --partitions 2")
    return topics


@pytest.fixture
def write(kafka):
    return Writer(kafka.bootstrap).write


def test_the_router_must_have_passed_every_message(sluicemq, kafka, topics, write):
    def store_position(**fields):
        write(topics.router, KEY, typed_json.dump(PositionRecord(1, **fields)), partition=POSITIONS)

    for key in (b"t", b"t", PROBE_KEY.encode()):
        write(topics.publishes, key, b"", partition=1)
    assert "start the router" in sluicemq.fails(GROW, status=1)
    store_position(offsets={"0": 0, "1": 1})
    assert "behind the last message" in sluicemq.fails(GROW, status=1)
    store_position(offsets={"0": 0, "1": 2}, paused={topics.persisted: {"0": 0, "1": 0}})
    assert f"holds back the messages for {topics.persisted}" in sluicemq.fails(GROW, status=1)
    assert partition_count(kafka.bootstrap, topics.publishes) == 2

    store_position(offsets={"0": 0, "1": 2})
    assert "now has 3 partitions" in sluicemq.works(GROW).err
    assert "already has 3 partitions" in sluicemq.works(GROW).err
    assert "cannot remove" in sluicemq.fails("topics grow --partitions 2", status=1)
    sluicemq.works("topics create")


def test_the_rules_change_only_when_nothing_can_be_overtaken(sluicemq, kafka, topics, write):
    change = "topics grow --ordering-rule devices/{id}/# --timeout 0"
    propose_rules(kafka.bootstrap, topics, OrderingRules(("outvoted/#",)))
    write(topics.publishes, b"t", b"", partition=1)
    assert "start the router" in sluicemq.fails(change, status=1)
    write(topics.router, KEY, typed_json.dump(PositionRecord(1, {"0": 0, "1": 1})), partition=POSITIONS)
    for number in range(8):
        key = delayed_record.encode_key(f"acme/devices/{number}/state", "id")
        write(topics.delayed, key, b"later", [delayed_record.due_header(0)])
    assert "Delayed messages wait for 'acme/devices/" in sluicemq.fails(change, status=1)

    assert "now has 2 partitions" in sluicemq.works(f"{change} --allow-reordering").err
    assert "already has" in sluicemq.works(change).err
    assert read_rules(kafka.bootstrap, topics) == OrderingRules(("devices/{id}/#",))


def test_growing_extends_the_rules_of_an_earlier_release_to_tenants(sluicemq, kafka, topics, write):
    [key] = SettingsLog(kafka.bootstrap, topics).read().rules_keys
    write(topics.states, key, b'{"rules": ["devices/{id}/#"]}')
    assert "below mount points only after" in sluicemq.works("topics describe").out
    sluicemq.works("topics grow")
    assert read_rules(kafka.bootstrap, topics) == OrderingRules(("devices/{id}/#",), below_mount_points=True)


def test_a_group_of_applications_must_have_caught_up(sluicemq, kafka, topics, write):
    shared, target = entity_topic(topics, "t/#", 2), share_target("t/#")
    create_topics(kafka.bootstrap, [shared])
    member = SubscriptionRecord("app", "t/#", "gw1", 1, "workers", kind=APPLICATION_KIND, target=target)
    key = subscription_record.encode_key(member.client_id, member.subscribed_filter)
    write(topics.subscriptions, key, subscription_record.encode_value(member))
    write(shared.name, b"0", b"waiting", message_headers((0, 0), topic="t/1", filter="t/#"), 1)
    assert "'$share/workers/t/#' of APPLICATIONs" in sluicemq.fails(GROW, status=1)

    group = {"group.id": consumer_group(topics.prefix, "workers", target)}
    with closing(new_consumer(kafka.bootstrap, group)) as consumer:
        consumer.commit(offsets=[TopicPartition(shared.name, 1, 1)], asynchronous=False)
    sluicemq.works(GROW)


def test_an_integration_that_is_behind_needs_the_operators_consent(sluicemq, topics, write):
    state = IntegrationState("copies", "worker", "to_kafka", epoch_ms(), 5.0, 0, "running", backlog=7)
    write(topics.states, *state_record.encode(state))
    assert "integration 'copies'" in sluicemq.fails(GROW, status=1)
    sluicemq.works(f"{GROW} --allow-reordering")
