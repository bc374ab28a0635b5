"""Only the upgrade changes the revision of a database."""

from contextlib import closing
from importlib.resources import files

import pytest
from alembic.script import ScriptDirectory

from sluicemq.contracts.persisted_log import Repeats
from sluicemq.identity.database import open_database
from sluicemq.identity.errors import DatabaseVersionError
from sluicemq.stores import Limits, StoreVersionError, open_store, stored_headers
from sluicemq.stores.historical import StatisticsStore
from sluicemq.stores.messages import ArrivedMessage, MessageRange, MessageStore
from sluicemq.stores.schemas import IDENTITY, MESSAGES, SESSIONS, STATISTICS
from tests.admin.upgrade.old_databases import old_database, upgrade
from tests.sluicemq.stores.rows import acked, message, offsets, write
from tests.sluicemq.stores.servers import POSTGRESQL, running
from tests.sluicemq.stores.test_postgresql import INCOMPRESSIBLE

KINDS = {
    "sessions": (SESSIONS, open_store),
    "identity": (IDENTITY, open_database),
    "messages": (MESSAGES, MessageStore),
    "statistics": (STATISTICS, StatisticsStore),
}
VERSION_ERRORS = (StoreVersionError, DatabaseVersionError)
COMPRESSIBLE = "ä" * 3_000
"""Too long for a key, yet accepted by the first schema, because PostgreSQL compresses index entries."""


@pytest.fixture(scope="module", params=["sqlite", POSTGRESQL])
def server(request):
    with running(request.param) as server:
        yield server


@pytest.fixture
def url(server):
    return server.fresh()["url"]


@pytest.mark.parametrize("kind", KINDS)
def test_a_schema_names_its_newest_revision(kind):
    schema, _ = KINDS[kind]
    assert ScriptDirectory(str(files(schema.scripts))).get_current_head() == schema.revision


@pytest.mark.parametrize("kind", ["sessions", "identity", "messages"])
def test_an_older_database_opens_only_after_the_upgrade(tmp_path, kind):
    (schema, open_it), url = KINDS[kind], f"sqlite:///{tmp_path}/old.db"
    with old_database(url, schema, "0001"):
        pass
    with pytest.raises(
        VERSION_ERRORS, match=f"revision 0001.*cluster upgrade --stores-only {schema.option} "
    ):
        open_it(url)
    assert len(upgrade(**{kind: url})) == int(schema.revision) - 1
    assert upgrade(**{kind: url}) == []
    open_it(url).close()


@pytest.mark.parametrize("kind", KINDS)
def test_a_newer_database_is_refused(tmp_path, kind):
    (schema, open_it), url = KINDS[kind], f"sqlite:///{tmp_path}/new.db"
    with old_database(url, schema, "0001") as (connection, tables):
        connection.execute(tables[schema.version_table].update().values(version_num="0100"))
    for attempt in (lambda: open_it(url), lambda: upgrade(**{kind: url})):
        with pytest.raises(VERSION_ERRORS, match="install the newer release"):
            attempt()


def test_the_upgrade_creates_no_database(tmp_path):
    assert upgrade(**{kind: f"sqlite:///{tmp_path}/{kind}.db" for kind in KINDS}) == []
    assert not list(tmp_path.iterdir())


def test_sessions_of_the_first_schema_open_whole(url):
    clients = ("short", "x" * 1_024, COMPRESSIBLE)
    with old_database(url, SESSIONS, "0001") as (connection, tables):
        connection.execute(tables["persisted_position"].insert().values((0, 9, '{"0":5}', 0)))
        for client in clients:
            connection.execute(tables["persisted_seen"].insert().values((0, client, '{"0":[""]}')))
            connection.execute(tables["persisted_message"].insert().values((0, client, 3, 0, "[]", b"v")))
            connection.execute(tables["persisted_received"].insert().values((0, client, 2)))
    upgrade(sessions=url)
    with closing(open_store(url, clock=lambda: 0)) as store:
        for number, client in enumerate(clients):
            backlog = store.backlog(0, client)
            assert ([message.value for message in backlog.messages], backlog.received) == ([b"v"], {2})
            assert Repeats.from_json(backlog.position.repeats).is_repeat(0, 5, client, "f")
            write(store, acked(9 + number, 2, 3, client_id=client))
        assert store.counts().messages == 0


def test_expired_messages_of_the_second_schema_make_room_first(url):
    expiries = [b"3600", b"soon", *[b"1"] * 1_098]
    with old_database(url, SESSIONS, "0002") as (connection, tables):
        connection.execute(tables["persisted_position"].insert().values((0, 1_100, "{}", 0)))
        rows = [
            (
                0,
                "a",
                offset,
                0,
                stored_headers.encode([("message-expiry", expiry), ("published-at", b"1")]),
                b"",
            )
            for offset, expiry in enumerate(expiries)
        ]
        table = tables["persisted_message"]
        connection.execute(table.insert(), [dict(zip(table.c.keys(), row, strict=True)) for row in rows])
    upgrade(sessions=url)
    with closing(open_store(url, limits=Limits(messages=3), clock=lambda: 2)) as store:
        write(store, message(1_100))
        assert offsets(store) == [0, 1, 1_100]


def test_a_message_store_of_the_first_schema_accepts_the_longest_topics(url):
    with old_database(url, MESSAGES, "0001") as (connection, tables):
        connection.execute(tables["message_topic"].insert().values(topic="old", last_offset=7))
    upgrade(messages=url)
    topics = ["old", f"{INCOMPRESSIBLE}/a", f"{INCOMPRESSIBLE}/b"]
    arrived = [ArrivedMessage(at, at, topic, INCOMPRESSIBLE, 1, [], b"") for at, topic in enumerate(topics)]
    with closing(MessageStore(url)) as store:
        store.write(0, None, 3, arrived)
        store.write(1, None, 3, arrived)
        assert [store.last_offset(topic) for topic in topics] == [9, 2, 2]
        assert {message.topic for message in store.find(MessageRange(f"{INCOMPRESSIBLE}/+"))} == set(
            topics[1:]
        )
