"""Binding settings, on librdkafka's mock cluster and SQLite stores: nodes, the sink, `up` and `sluicemq cluster`."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import cached_property
from unittest.mock import Mock

import pytest

from admin.errors import AdminError
from admin.stack.data_folder import DataFolder
from admin.stack.stack_kafka import StackKafka
from admin.stack.stack_settings import record_settings
from sinks.errors import SinkFailedError
from sinks.persisted.store import StoreSettings
from sinks.store_agreement import StoreAgreement
from sluicemq.contracts import session_record, state_record
from sluicemq.contracts.cluster_settings import APPLICATION_CLIENTS, ID_VALIDATION, STORE, RecordedSetting
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.persisted_log import PartitionBatch, Position, Repeats
from sluicemq.contracts.session_event import APPLICATION, DEVICE
from sluicemq.contracts.state_record import SESSION_SINK, GatewayState, SinkState
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.errors import KafkaAccessError, SettingsConflictError
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.agreement import Agreement
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.writing import Writer
from sluicemq.stores import open_store
from sluicemq.stores.store_id import IdentifiedStore
from tests.admin.cli.identity_command import Command
from tests.sinks.running import empty
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration


class Deployment:
    def __init__(self, brokers, prefix, folder, stack):
        self.kafka, self.topics, self.folder, self._stack = (
            brokers.bootstrap,
            KafkaTopics(prefix),
            folder,
            stack,
        )
        for topic in (self.topics.states, self.topics.sessions, self.topics.persisted):
            brokers.create(topic)

    @cached_property
    def writer(self):
        return Writer(self.kafka)

    def url(self, name):
        return f"sqlite:///{self.folder}/{name}.db"

    def store(self, name, *, is_filled=False):
        opened = self._stack.enter_context(closing(open_store(self.url(name))))
        if is_filled:
            opened.write(0, PartitionBatch(None, Position(1, Repeats().to_json()), {}))
        return IdentifiedStore(opened, self.url(name))

    def log(self):
        return SettingsLog(self.kafka, self.topics).read()

    def join(self, store, values=(), **options):
        return Agreement(self.log()).join("gw1", dict(values), store and self.store(store), **options)

    def sink(self, name):
        return StoreAgreement(StoreSettings(self.url(name)), self.kafka, self.topics)

    def report(self, state):
        self.writer.write(self.topics.states, *state_record.encode(state), partition=0)

    def session(self, client_id, client_type=DEVICE, **fields):
        record = session_record.SessionRecord(
            "offline", "gw0", "b", "c", 3_600, 5, client_type, 1, epoch_ms(), True
        )
        value = session_record.encode(replace(record, **fields))
        self.writer.write(self.topics.sessions, client_id.encode(), value)

    def up(self, folder, store, pattern="", *, is_embedded):
        kafka = StackKafka(KafkaConnection(self.kafka), self.topics, TopicOverrides(), is_embedded)
        data, events = DataFolder(self.folder / folder, -1), []
        record_settings(kafka, data, store and self.url(store), {APPLICATION_CLIENTS: pattern}, events.append)
        return events


@pytest.fixture(scope="module")
def brokers():
    with closing(MockCluster()) as brokers:
        yield brokers


@pytest.fixture
def cluster(brokers, unique, tmp_path):
    with ExitStack() as stack:
        yield Deployment(brokers, unique("t"), tmp_path, stack)


def test_only_the_same_store_joins_whatever_its_url(cluster):
    store_id = cluster.join("a")
    assert cluster.join("./a") == store_id
    cluster.store("foreign").identify()
    for other, shown in ((None, "unset"), ("new", "new.db"), ("foreign", "foreign.db")):
        remedy = "cluster set" if other else r"lost\. Set"
        with pytest.raises(
            SettingsConflictError, match=rf"{STORE} is \S*{shown}.*a\.db.*gw1.*{remedy} {STORE}"
        ):
            cluster.join(other)
    assert cluster.store("new").read_id() is None


def test_a_rejected_node_records_nothing(cluster):
    cluster.join("a")
    with pytest.raises(SettingsConflictError):
        cluster.join(None, {APPLICATION_CLIENTS: "wrong"})
    cluster.join("a", {APPLICATION_CLIENTS: "app.*"})
    with pytest.raises(SettingsConflictError, match=r"is unset, but the cluster has 'app\.\*'.*CLIENTS ''`"):
        cluster.join("a", {APPLICATION_CLIENTS: ""})


def test_of_nodes_that_start_at_once_only_those_with_one_store_join(cluster):
    stores = [name and cluster.store(name) for name in ("a", "a", "b", "b", None, None)]
    agreements = [Agreement(cluster.log()) for _ in stores]  # all have seen no record
    with ThreadPoolExecutor(len(stores)) as pool:
        joins = [
            pool.submit(agreement.join, "gw", {}, store)
            for agreement, store in zip(agreements, stores, strict=True)
        ]
    joined = [join.result() for join in joins if not isinstance(join.exception(), SettingsConflictError)]
    assert joined == [cluster.log().settings.get(STORE).value] * 2


def test_after_an_upgrade_the_sessions_expose_a_misconfigured_first_node(cluster):
    cluster.session("sensor")
    cluster.session("app-1", APPLICATION)
    cluster.session("billing", APPLICATION, credentials="basic:billing")
    cluster.session("older", APPLICATION, user_name="from 9f661f1")
    cluster.session("app-expired", ended_at_ms=1)
    right = {APPLICATION_CLIENTS: "app-.*", ID_VALIDATION: "true"}
    for store, wrong, fact in (
        (None, {}, "persistent session"),
        ("a", {APPLICATION_CLIENTS: ""}, "APPLICATION 'app-1'"),
        ("a", {APPLICATION_CLIENTS: ".*"}, "DEVICE 'sensor'"),
        ("a", {ID_VALIDATION: "false"}, "APPLICATION 'app-1'"),
    ):
        with pytest.raises(SettingsConflictError, match=fact):
            cluster.join(store, right | wrong, has_database=True)
    assert cluster.log().settings.get(STORE) is None
    assert cluster.join("a", right, has_database=True)


def test_after_an_upgrade_an_empty_store_does_not_become_the_clusters(cluster):
    cluster.writer.write(cluster.topics.persisted, b"sensor", b"", partition=0)
    cluster.store("a", is_filled=True)
    assert cluster.join("wrong") is None
    cluster.report(SinkState(SESSION_SINK, 1, 5.0, 1, "stopped"))
    for store in ("wrong", None):
        with pytest.raises(SettingsConflictError, match="sink"):
            cluster.join(store)
    with pytest.raises(SinkFailedError, match="filled another"):
        cluster.sink("wrong").verify()
    assert cluster.sink("a").verify() == cluster.join("a")


@pytest.mark.parametrize("is_restarted", [False, True])
def test_only_the_sink_takes_back_an_emptied_store(cluster, is_restarted):
    store_id, sink = cluster.join("./a"), cluster.sink("a")
    assert sink.verify() == store_id
    assert not cluster.log().settings.get(STORE).emptied_at_ms
    empty(StoreSettings(cluster.url("a")))
    with pytest.raises(SettingsConflictError, match="emptied, start its sink"):
        cluster.join("a")
    with pytest.raises(SinkFailedError, match=STORE):
        cluster.sink("b").verify()
    assert (cluster.sink("a") if is_restarted else sink).verify() == cluster.join("a") == store_id
    assert cluster.log().settings.get(STORE).emptied_at_ms


def test_a_sink_without_read_access_stops(cluster, monkeypatch):
    def deny(_):
        raise KafkaAccessError("grant Read")

    monkeypatch.setattr(SettingsLog, "read", deny)
    with pytest.raises(SinkFailedError, match="grant Read"):
        cluster.sink("a").verify()


@pytest.mark.parametrize("is_embedded", [True, False])
def test_up_follows_its_options(cluster, is_embedded):
    cluster.up("data", "a", is_embedded=is_embedded)
    cluster.join("a", {APPLICATION_CLIENTS: ""})
    cluster.session("app1")
    assert cluster.up("data", "./a", is_embedded=is_embedded) == []
    for store in ("b", None, "a"):
        assert STORE in cluster.up("data", store, "app.*", is_embedded=is_embedded)[0]
        cluster.join(store, {APPLICATION_CLIENTS: "app.*"})


def test_up_does_not_take_over_a_running_cluster(cluster):
    cluster.up("first", "a", is_embedded=False)
    gateway = GatewayState("gw1", epoch_ms(), 3_600.0, "b", 1)
    cluster.report(gateway)
    with pytest.raises(AdminError, match=STORE):
        cluster.up("second", "b", is_embedded=False)
    cluster.report(replace(gateway, is_stopped=True))
    cluster.up("second", "b", is_embedded=False)
    Agreement(cluster.log()).change(RecordedSetting(STORE, "", "an operator"))
    with pytest.raises(AdminError, match="an operator"):
        cluster.up("second", "b", is_embedded=False)


@pytest.fixture
def sluicemq(cluster, tmp_path, monkeypatch, capsys):
    command = Command(tmp_path, monkeypatch, capsys)
    for module in ("admin.cli.kafka_options", "sluicemq.kafka_io.version_check"):
        monkeypatch.setattr(f"{module}.check_access", lambda *_, **__: True)  # the mock has no ACLs
    cluster.log().write_version()
    monkeypatch.setenv("TB_KAFKA_SERVERS", cluster.kafka)
    monkeypatch.setenv("TB_KAFKA_TOPIC_PREFIX", cluster.topics.prefix)
    return command


def test_the_command_changes_a_setting(cluster, sluicemq, monkeypatch):
    cluster.join("a", {APPLICATION_CLIENTS: ""})
    for line, cause in (
        ("LISTENER_TCP_BIND_PORT 1", "not a setting of the whole cluster"),
        ("application_clients app(", "regular expression"),
        (f"{ID_VALIDATION} perhaps", "true or false"),
        ("share_strategy sticky", "may-differ"),
        (STORE, "not configured"),
    ):
        assert cause in sluicemq.fails(f"cluster set {line}", status=2)
    assert "Nothing was changed" in sluicemq.fails("cluster set store", cluster.url("no/such"), status=1)
    monkeypatch.setenv(STORE, cluster.url("b"))
    assert "a.db" in sluicemq.works("cluster set SLUICEMQ_STORE").out
    sluicemq.works("cluster set gateway.application_clients app.*")
    store_id = cluster.join("b", {APPLICATION_CLIENTS: "app.*"})
    with pytest.raises(SettingsConflictError):
        cluster.join("a")
    cluster.report(GatewayState("gw9", epoch_ms(), 3_600.0, "b", 1, store_id="0a"))
    shown = json.loads(sluicemq.works("cluster show --json").out)
    assert shown[STORE] == {"recorded": store_id, "running": {"0a": ["gw9"]}}
    assert "'app.*'" in sluicemq.works("cluster show").out
    cluster.session("lamp")
    cluster.session("fan")
    with monkeypatch.context() as terminal:
        terminal.setattr("admin.cli.cluster.sys", Mock())
        for change in (("store", ""), ("application_clients", ".*")):
            refused = sluicemq("cluster set", *change, stdin="n\n")
            assert (refused.status, "ends 2 persistent sessions" in refused.err) == (1, True), refused
        assert cluster.join("b", {APPLICATION_CLIENTS: "app.*"}) == store_id
        assert "ends 1 persistent" in sluicemq.works("cluster set application_clients fan --yes").err
    assert "ends 2 persistent" in sluicemq.works("cluster set store", "").err
    assert cluster.join(None) == ""


def test_a_malformed_record_is_replaced(cluster):
    cluster.writer.write(cluster.topics.states, b"setting/manual", b'{"name":1}', partition=0)
    assert cluster.join("a") == cluster.log().settings.get(STORE).value
