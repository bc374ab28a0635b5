"""What the second attempt of a restore accepts. The store and the databases are real, and Kafka is a mock."""

from contextlib import closing
from unittest.mock import MagicMock

import pytest

from admin.backup import folder, restoring, target
from admin.backup.entries import Row
from admin.errors import AdminError
from sluicemq.contracts.cluster_settings import RESTORE, STORE, RecordedSetting
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import BATCH_ROWS
from sluicemq.identity.dump import dump_rows, load_rows
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.stores import open_store
from sluicemq.stores.schemas import IDENTITY
from sluicemq.stores.store_id import IdentifiedStore
from tests.sluicemq.identity.conftest import both, clock, database, open_it, server

__all__ = ["both", "clock", "database", "open_it", "server"]

TOPICS = KafkaTopics("restored")


def add(database, name):
    StoredCredentials(database).add(BasicCredentials(name=name, client_id=name))


def names(database):
    return {credentials.name for credentials in StoredCredentials(database).list()}


@pytest.fixture
def settings():
    return {RESTORE: RecordedSetting(RESTORE, "id", "a test")}


@pytest.fixture
def restore_again(database, settings, tmp_path, monkeypatch):
    add(database, "saved")
    shared = [
        Row("shared_subscription", {"filter_key": str(number), "filter": f"é/{number}", "partitions": 1})
        for number in range(BATCH_ROWS + 1)
    ]
    writer = folder.Writer(tmp_path / "backup", print)
    writer.write(folder.IDENTITY, [*shared, *(Row(*row) for row in dump_rows(database))])
    writer.finish(folder.Manifest(1, "id", 0, True, [], 1_000, {}, writer.files, {}, IDENTITY.revision))

    kafka = MagicMock(settings=settings)
    kafka.read.return_value = kafka.__enter__.return_value = kafka
    kafka.states.return_value, kafka.partitions.return_value = {TOPICS.states: None}, 1
    for module, name in ((restoring, "topic_administration"), (restoring, "_Logs"), (target, "SettingsLog")):
        monkeypatch.setattr(module, name, lambda *_: kafka)
    monkeypatch.setattr(target.Target, "begin", lambda *_: OrderingRules())
    monkeypatch.setattr(target.Target, "finish", lambda _: None)
    monkeypatch.setattr(restoring, "ClockWatch", MagicMock())
    return lambda store, database: restoring.restore(
        writer.path, None, TOPICS, store, database, None, 1, print
    )


def test_a_database_in_use_is_kept(restore_again, open_it, tmp_path):
    add(live := open_it(f"sqlite:///{tmp_path}/live.db"), "current")
    with pytest.raises(AdminError, match="identity database is in use"):
        restore_again(None, live)
    with pytest.raises(InvalidError, match="in use"):  # as if it had been filled after the check
        load_rows(live, [])
    assert names(live) == {"current"}


def test_the_earlier_attempts_database_is_accepted_until_it_changes(restore_again, both):
    for _ in range(2):
        restore_again(None, both)
        assert names(both) == {"saved"}
    StoredCredentials(both).remove("saved")
    with pytest.raises(AdminError, match="identity database is in use"):
        restore_again(None, both)
    assert not names(both)


def test_a_used_store_is_accepted_only_if_this_clusters_sink_has_used_it(restore_again, settings, tmp_path):
    with closing(open_store(f"sqlite:///{tmp_path}/store.db")) as store:
        restore_again(store, None)
        store_id = IdentifiedStore(store, "").identify()
        with pytest.raises(AdminError, match="session store is in use"):
            restore_again(store, None)
        settings[STORE] = RecordedSetting(STORE, store_id, "the sink")
        restore_again(store, None)
