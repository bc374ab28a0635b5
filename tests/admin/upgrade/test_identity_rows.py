"""Identity databases and their backups, with rows as the releases wrote them."""

import itertools
import json
from contextlib import suppress
from dataclasses import replace

import pytest
from sqlalchemy import Engine, event, exc, select

from admin.backup import folder
from admin.backup.entries import Row
from admin.backup.restoring import restore_database
from admin.errors import AdminError
from sluicemq.identity.answers import Rules
from sluicemq.identity.audit import AuditTrail
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import BasicCredentials, ScramCredentials, ScramVerifier
from sluicemq.identity.credentials_row import key_of
from sluicemq.identity.dump import is_unused
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.stored_providers import StoredProviders
from sluicemq.stores.schemas import IDENTITY
from tests.admin.upgrade.old_databases import old_database, upgrade
from tests.sluicemq.identity.conftest import clock, database, open_it, server
from tests.sluicemq.stores.servers import MARIADB

__all__ = ["clock", "database", "open_it", "server"]

PLAIN = {"password_hash": "hash", "verifiers": None, "publish_rules": '["ä"]', "subscribe_rules": None}
LOCKED = {"password_hash": "!", "verifiers": "{}", "publish_rules": "[]", "subscribe_rules": "[]"}
SCRAM = PLAIN | {"password_hash": None, "verifiers": '{"SCRAM-SHA-256": [9, "01", "02", "03"]}'}
RULES = Rules(("ä",), None)


def row(name, kind="basic", **columns):
    common = {"client_type": "DEVICE", "is_pattern": False, "revision": 1}
    return common | {"name": name, "username": name, "kind": kind, "lookup_key": name} | columns


def basic(name, **fields):
    return BasicCredentials(
        **{"name": name, "username": name, "password_hash": "hash", "rules": RULES} | fields
    )


CREDENTIALS = [  # the first revision that can have the row, the row, and what it means
    ("0003", row("a", **PLAIN), basic("a", all_tenants=True)),
    (
        "0005",
        row("b", **LOCKED, disabled=json.dumps(PLAIN)),
        basic("b", all_tenants=True, is_enabled=False),
    ),
    (
        "0005",  # and 0.2.0 has then changed its password
        row("c", **LOCKED | {"password_hash": "new"}, disabled=json.dumps(PLAIN)),
        basic("c", all_tenants=True, is_enabled=False, password_hash="new"),
    ),
    (
        "0006",
        row("d", **LOCKED, disabled=json.dumps(PLAIN | {"is_enabled": True}), mount_point="acme"),
        basic("d", mount_point="acme"),
    ),
    (
        "0006",
        row("e", **LOCKED, disabled=json.dumps(PLAIN), mount_point="Acme"),
        basic("e", mount_point="Acme", is_enabled=False),
    ),
    (
        "0006",
        row("f", "scram", **LOCKED, disabled=json.dumps(SCRAM | {"is_enabled": True}), client_id_prefix="f-"),
        ScramCredentials(
            name="f",
            username="f",
            verifiers={"SCRAM-SHA-256": ScramVerifier(9, b"\1", b"\2", b"\3")},
            rules=RULES,
            client_id_prefix="f-",
            all_tenants=True,
        ),
    ),
    ("0007", row("g", **PLAIN, all_tenants=False), basic("g")),
]
BLOCK = Block(Subject.ADDRESS, "10.0.0.0/8", is_pattern=True)
AUDIT = [  # the stored details, and the summary and details that they mean
    ({"summary": "a parameter"}, ("drain", {"summary": "a parameter"})),
    ({"node": "é", "summary": ["Drained é"]}, ("Drained é", {"node": "é"})),
    ({"summary": [""]}, ("drain", {})),
]


def fill(url, revision):
    """Returns the rows, as a backup has them."""
    block = {"subject": "address", "value": BLOCK.value, "is_pattern": True, "reason": "", "created_at": 1}
    entry = {
        "at": 0,
        "expires_at": 2**62,
        "user_name": "ann",
        "source": "api",
        "address": "",
        "action": "drain",
    }
    rows = {
        "mqtt_credentials": [row for first, row, _ in CREDENTIALS if first <= revision] + [row("deleted")],
        "blocked_client": [block | {"entry_key": key_of("address", BLOCK.value, True), "expires_at": 2**62}],
        "authentication_choice": [{"part": "jwt", "value": '{"issuer": "i", "must_mount": true}'}],
        "audit_entry": [
            entry | {"id": str(9 - number), "details": json.dumps(details)}
            for number, (details, _) in enumerate(AUDIT)
        ],
    }
    with old_database(url, IDENTITY, revision) as (connection, tables):
        for name in rows.keys() & tables.keys():
            for values in rows[name]:
                connection.execute(tables[name].insert(), values)
        connection.execute(tables["mqtt_credentials"].delete().filter_by(name="deleted"))
        return [
            Row(name, {str(column): value for column, value in values.items()})
            for name, table in tables.items()
            if name != IDENTITY.version_table
            for values in connection.execute(select(table)).mappings()
        ]


def check(database, revision):
    assert [replace(each, id=None, revision=0) for each in StoredCredentials(database).list()] == [
        meant for first, _, meant in CREDENTIALS if first <= revision
    ]
    assert BlockedClients(database).list() == [BLOCK]
    BlockedClients(database).remove(BLOCK)
    assert StoredProviders(database).choices().settings == {"jwt": {"issuer": "i"}}
    if revision >= "0004":
        trail = AuditTrail(database)
        assert [(entry.summary, entry.details) for entry in trail.entries()] == [meant for _, meant in AUDIT]
        assert trail.count("Drained") == 1


def backup(path, rows, revision=None):
    writer = folder.Writer(path, print)
    writer.write(folder.IDENTITY, rows)
    writer.finish(folder.Manifest(1, "id", 0, True, [], 1_000, {}, writer.files, identity_revision=revision))
    return folder.Reader(path, print)


@pytest.mark.parametrize("revision", ["0003", "0006", "0007"])
def test_a_database_keeps_its_meaning(server, open_it, revision):
    url = server.fresh()["url"]
    count = sum(row.table == "mqtt_credentials" for row in fill(url, revision))
    assert "cannot match" in upgrade(identity=url)[-1]
    database = open_it(url)
    check(database, revision)
    assert StoredCredentials(database).add(basic("new", all_tenants=True)).id > count + 1  # the deleted one


@pytest.mark.integration
@pytest.mark.parametrize("server", ["sqlite", MARIADB], indirect=True)
def test_an_interrupted_upgrade_continues_and_never_shows_plain_rows_to_old_edges(server, open_it):
    url = server.fresh()["url"]
    fill(url, "0003")
    interrupt_each_change(url)
    check(open_it(url), "0003")

    url = server.fresh()["url"]
    fill(url, "0006")
    with old_database(url, IDENTITY, "0006") as (_, tables):
        of_old_edges = select(tables["mqtt_credentials"].c["password_hash", "verifiers"]).filter_by(name="b")

    def is_disabled_for_old_edges():
        with suppress(exc.DBAPIError), old_database(url, IDENTITY, "0006") as (connection, _):
            assert connection.scalar(of_old_edges) == "!"

    interrupt_each_change(url, is_disabled_for_old_edges)
    is_disabled_for_old_edges()
    check(open_it(url), "0006")


def interrupt_each_change(url, after_each=lambda: None):
    """Upgrade, failing once after each distinct statement that changes the schema. MySQL has committed those."""
    seen = set()

    def interrupt(_connection, _cursor, statement, *_):
        if statement.lstrip().startswith(("ALTER", "CREATE", "DROP")) and statement not in seen:
            seen.add(statement)
            raise InterruptedError

    for attempt in itertools.count():
        event.listen(Engine, "after_cursor_execute", interrupt)
        try:
            upgrade(identity=url)
        except InterruptedError:
            pass
        else:
            assert attempt > 5
            return
        finally:
            event.remove(Engine, "after_cursor_execute", interrupt)
        after_each()


@pytest.mark.parametrize("revision", ["0004", "0005", "0006"])
def test_a_backup_keeps_its_meaning(tmp_path, database, revision):
    rows = fill(f"sqlite:///{tmp_path}/old.db", revision)
    restore_database(backup(tmp_path / "backup", rows), database)
    check(database, revision)


def test_a_newer_backup_changes_nothing(tmp_path, database):
    with pytest.raises(AdminError, match="upgrade SluiceMQ"):
        restore_database(backup(tmp_path / "backup", [Row("admin_user", {"new": 1})], "0100"), database)
    assert is_unused(database)
