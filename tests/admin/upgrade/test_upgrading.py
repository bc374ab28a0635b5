"""The cluster's version on a real Kafka: who writes it, who compares it, and `sluicemq cluster upgrade`."""

import json
import threading
from contextlib import contextmanager

import pytest

from admin.errors import AdminError
from admin.kafka_topics import topic_administration
from admin.topic_ordering import establish_rules
from admin.upgrade import upgrading
from admin.upgrade.steps import ClusterStep
from coordinator.config import CoordinatorConfig
from coordinator.kafka_setup import prepare_kafka
from routing.access import check_router_access
from routing.supervision.router_log import RouterLog
from sluicemq.contracts.cluster_settings import RecordedSetting
from sluicemq.contracts.cluster_version import UNNUMBERED, VERSION
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.link.envelope import wrap
from sluicemq.contracts.link.leases import EdgeRecord, Heartbeat, encode_edge
from sluicemq.contracts.state_record import GatewayState, encode
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.errors import KafkaNotReadyError, OtherVersionError
from sluicemq.kafka_io import version_check
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics, partition_counts, topic_setting
from sluicemq.kafka_io.writing import Writer
from tests.admin.cli.identity_command import Command

pytestmark = pytest.mark.integration


class Cluster:
    def __init__(self, kafka, topics):
        self.kafka, self.topics, self.writer = kafka, topics, Writer(kafka)

    def create(self, without=()):
        """As an earlier release did."""
        shared = self.topics.shared(1, 1, 2, 1, 1, 1)
        with topic_administration(self.kafka) as administration:
            administration.create([topic for topic in shared if topic.name not in without])

    def log(self):
        return SettingsLog(self.kafka, self.topics).read()

    def report(self, node, at_ms, **fields):
        state = GatewayState(node, at_ms, 0.2, "boot", 1, "0.6.0", **fields)
        self.writer.write(self.topics.states, *encode(state))


@pytest.fixture
def cluster(kafka, unique, monkeypatch):
    monkeypatch.setattr("admin.upgrade.standstill._SHORTEST_SECONDS", 0.5)
    monkeypatch.setattr("admin.upgrade.standstill._HEARTBEAT_SECONDS", 0.5)
    return Cluster(kafka.bootstrap, KafkaTopics(unique("version")))


@pytest.fixture
def sluicemq(cluster, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("TB_KAFKA_SERVERS", cluster.kafka)
    monkeypatch.setenv("TB_KAFKA_TOPIC_PREFIX", cluster.topics.prefix)
    return Command(tmp_path, monkeypatch, capsys)


@contextmanager
def repeating(write):
    stopping = threading.Event()

    def run():
        while not stopping.wait(0.05):
            write()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


def test_a_creation_that_was_killed_is_completed_with_the_version(cluster):
    assert version_check.check_version(cluster.kafka, cluster.topics) is None
    cluster.create(without={topic.name for topic in cluster.topics.shared()} - {cluster.topics.states})
    assert version_check.check_version(cluster.kafka, cluster.topics) is None
    with topic_administration(cluster.kafka) as administration:
        establish_rules(administration, cluster.topics, None)
    assert cluster.log().version == VERSION


def test_nothing_but_an_upgrade_touches_an_older_cluster(cluster, sluicemq, tmp_path, monkeypatch):
    kafka, topics = cluster.kafka, cluster.topics
    cluster.create(without=[topics.positions])
    cluster.report("gw1", 1, is_stopped=True)
    assert "sluicemq cluster upgrade" in sluicemq("topics create --subscription-partitions 1").err
    assert "sluicemq cluster upgrade" in json.loads(sluicemq("status --json").out)["overview"]["warnings"][0]
    for line in (f"backup {tmp_path}/backup", "nodes remove gw1", "tenants list", "admin"):
        assert "sluicemq cluster upgrade" in sluicemq.fails(line, status=1)
    with pytest.raises(OtherVersionError, match="sluicemq cluster upgrade"):
        prepare_kafka(CoordinatorConfig(node="co1", kafka=kafka, topic_prefix=topics.prefix))
    with pytest.raises(OtherVersionError, match="sluicemq cluster upgrade"):
        check_router_access(kafka, topics)
    exited = threading.Event()
    monkeypatch.setattr(version_check, "crash", lambda *_: exited.set())
    with version_check.exiting_on_other_version("worker", kafka, topics):
        assert exited.wait(30)
    assert cluster.log().version == UNNUMBERED

    cluster.log().write_version(VERSION + 1)
    for line in ("cluster upgrade", "tenants list"):
        assert "install the newer release" in sluicemq.fails(line, status=1)


def test_an_upgrade_waits_for_all_to_stop_and_writes_the_version_last(cluster, sluicemq, monkeypatch):
    topics = cluster.topics
    cluster.create()
    create_topics(cluster.kafka, topics.of_edge("site"))
    with repeating(lambda: cluster.report("slow-clock", 1)):
        assert "in use by gateway/slow-clock" in sluicemq("cluster upgrade").err
    cluster.report("killed", epoch_ms() + 3_600_000)
    cluster.report("site", 1, role="edge")
    cluster.writer.write(topics.edges, b"site", encode_edge(EdgeRecord("boot", 60_000)))
    with repeating(lambda: cluster.writer.write(topics.uplink("site"), b"", *wrap(Heartbeat(), "boot"))):
        assert "in use by gateway/site (an edge without a spool)" in sluicemq("cluster upgrade").err

    def fail(*_):
        raise AdminError("interrupted")

    with monkeypatch.context() as patch:
        patch.setattr(
            upgrading, "CLUSTER_STEPS", [*upgrading.CLUSTER_STEPS, ClusterStep(VERSION, "Fail", fail)]
        )
        assert sluicemq("cluster upgrade").status == 1
    assert cluster.log().version == UNNUMBERED
    progress = sluicemq.works("cluster upgrade").err
    assert "Step 1 of" in progress
    assert "gateway/killed" in progress
    assert cluster.log().version == VERSION
    assert "already" in sluicemq.works("cluster upgrade").out
    assert sluicemq.works("audit list --json").out.count("Upgraded the cluster") == 1


def test_a_cluster_of_the_first_release_gets_its_topics_and_its_routers_position(cluster, sluicemq, tmp_path):
    kafka, topics = cluster.kafka, cluster.topics
    later = {topics.inbox: 2, topics.edges: 2, topics.attachments: 1, topics.positions: 1, topics.router: 3}
    cluster.create(without=[*later, topics.share_states])
    day = {"cleanup.policy": "compact", "delete.retention.ms": "86400000"}
    create_topics(kafka, [KafkaTopic(topics.share_states, 1, day)])
    cluster.writer.write(topics.publishes, b"t", b"routed")
    cluster.writer.write(topics.states, b"router", b'{"at_ms": 1, "interval_s": 5, "state": "stopped"}')
    cluster.log().propose([RecordedSetting("format-2", "{}")])
    assert "--router-checkpoint" in sluicemq("cluster upgrade").err
    (tmp_path / "generation.json").write_text('{"number": 7, "offsets": {"0": 2}}')
    assert "does not match Kafka" in sluicemq(f"cluster upgrade --router-checkpoint {tmp_path}").err
    (tmp_path / "generation.json").write_text('{"number": 7, "offsets": {"0": 1}}')
    sluicemq.works(f"cluster upgrade --router-checkpoint {tmp_path}")
    assert RouterLog(kafka, topics).load().generation.offsets == {0: 1}
    assert partition_counts(kafka, later) == later
    assert topic_setting(kafka, [topics.share_states], "delete.retention.ms") == {
        topics.share_states: "600000"
    }
    assert cluster.log().settings.get("format-2") is None


def test_a_coordinator_rejects_topics_whose_partitions_do_not_match(cluster):
    topics = cluster.topics
    cluster.create(without=[topics.inbox])
    create_topics(cluster.kafka, [KafkaTopic(topics.inbox, 1)])
    cluster.log().write_version()
    with pytest.raises(KafkaNotReadyError, match="inbox has 1 partitions, but needs 2"):
        prepare_kafka(CoordinatorConfig(node="co1", kafka=cluster.kafka, topic_prefix=topics.prefix))
