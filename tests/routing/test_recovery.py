"""The router on Spark and Kafka when records or topics disappear."""

from types import SimpleNamespace

import pytest
from confluent_kafka import TopicPartition

from admin.cluster.maintenance import remove_node
from routing.supervision.generations import Generation, Position
from routing.supervision.router_log import RouterLog
from routing.supervision.status_reporter import describe
from sluicemq.contracts.publish_record import RouteHit
from sluicemq.telemetry.health import Health
from tests.routing.running import running_router

pytestmark = [pytest.mark.long, pytest.mark.timeout(400)]


def wait_for(broker, topic, payload):
    assert any(record.value == payload for record in broker.records(topic, seconds=120))


def publish(broker, payload):
    broker.publish("a", payload)
    broker.flush()


@pytest.fixture
def downlink(broker):
    broker.create_nodes("n1")
    broker.subscribe("c1", "a", "n1")
    return broker.topics.downlink("n1")


@pytest.fixture
def application(broker):
    topic = broker.topics.of_application("app1")
    broker.create(topic)
    broker.subscribe("app1", "a", "n1", qos=1, kind="app", target="app1")
    return topic.name


def test_a_deleted_topic_does_not_block_later_batches(spark, broker, tmp_path, downlink, application):
    publish(broker, b"before")
    with running_router(spark, broker, tmp_path) as router:
        wait_for(broker, application, b"before")
        broker.delete(application)

        def is_noticed():
            publish(broker, b"during")
            return application in router.supervisor.plan.missing

        router.wait_until(is_noticed)
        # A commit flushes the producer, so it never happens while that holds a record for the deleted topic.
        commits = set(tmp_path.glob("scratch/*/commits/[0-9]*"))
        router.wait_until(lambda: set(tmp_path.glob("scratch/*/commits/[0-9]*")) - commits)
        publish(broker, b"after")
        wait_for(broker, downlink, b"after")


def test_restored_and_removed_nodes_block_nothing_and_can_return(spark, broker, tmp_path, downlink):
    broker.create_nodes("n2")
    for node in ("n2", "restored"):
        broker.subscribe(f"at-{node}", "a", node)
    broker.publish("a", b"in-band", [RouteHit("a", "restored")])
    publish(broker, b"before")
    with running_router(spark, broker, tmp_path, batch_seconds=600, rollover="seamless") as router:
        wait_for(broker, downlink, b"before")
        state = describe(router.supervisor, "realtime", Health())
        view = SimpleNamespace(gateways=list, active_router=lambda: (state(), None))
        removed = broker.topics.downlink("n2")
        assert removed in remove_node(broker.bootstrap, broker.topics, view, "n2")
        assert removed in router.supervisor.plan.skipped
        publish(broker, b"removed")
        wait_for(broker, downlink, b"removed")
        router.wait_until(lambda: removed in router.supervisor.plan.missing)

        broker.create_nodes("n2")
        broker.publish("new", b"first", [RouteHit("new", "n2")])
        broker.flush()
        wait_for(broker, removed, b"first")
        assert (state().restarts, state().quarantine) == (0, ())


def test_real_time_mode_skips_what_retention_has_deleted(spark, broker, tmp_path, downlink):
    RouterLog(broker.bootstrap, broker.topics).store(Position(Generation(2, {0: 0, 1: 0})))
    publish(broker, b"expired")
    everything = [TopicPartition(broker.topics.publishes, number, -1) for number in range(2)]
    for deleted in broker.admin.delete_records(everything).values():
        deleted.result()
    publish(broker, b"kept")
    with running_router(spark, broker, tmp_path):
        wait_for(broker, downlink, b"kept")
