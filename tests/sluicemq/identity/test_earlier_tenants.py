"""A database and a backup from before "all tenants" was a choice."""

import json
from importlib.resources import files

import pytest
from alembic import command
from alembic.config import Config
from sqlalchemy import MetaData, create_engine, select

from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.credentials_row import columns, key_of
from sluicemq.identity.dump import is_loaded, load_rows
from sluicemq.identity.settings import settings_of
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.stored_providers import StoredProviders
from sluicemq.stores.sql_engine import parse_url

pytestmark = pytest.mark.integration


def earlier_row(name, mount_point):
    row = columns(BasicCredentials(name=name, username=name, mount_point=mount_point), 1)
    return {column: value for column, value in row.items() if column != "all_tenants"}


ROWS = {
    "mqtt_credentials": [
        earlier_row("acme", "acme"),
        earlier_row("billing", ""),
        earlier_row("twin", "Acme"),
    ],
    "blocked_client": [
        {
            "entry_key": key_of("client-id", "pump", False),
            "subject": "client-id",
            "value": "pump",
            "is_pattern": False,
            "reason": "",
            "created_at": 1,
        }
    ],
    "authentication_choice": [{"part": "jwt", "value": json.dumps({"secret": "s" * 32, "must_mount": True})}],
}


def test_logins_blocks_and_providers_keep_what_they_had(server, open_it, database):
    url = server.fresh()["url"]
    engine, schema = create_engine(parse_url(url)), MetaData()
    with engine.begin() as connection:
        config = Config(attributes={"connection": connection})
        config.set_main_option("script_location", str(files("sluicemq.identity.migrations")))
        command.upgrade(config, "0006")
        schema.reflect(connection)
        for table, rows in ROWS.items():
            connection.execute(schema.tables[table].insert(), rows)
        tables = (schema.tables[name] for name in (*ROWS, "identity_revision"))
        backup = [
            (table.name, dict(row))
            for table in tables
            for row in connection.execute(select(table)).mappings()
        ]
    engine.dispose()
    backup = [
        (table, row | {"is_pattern": False} if "is_pattern" in row else row) for table, row in backup
    ]  # MySQL has 0
    load_rows(database, backup)
    assert is_loaded(database, backup)

    for opened in open_it(url), database:
        stored = StoredCredentials(opened)
        for name in "billing", "twin":
            stored.set_password(name, "rewrites the row")
        assert [(each.mount_point, each.all_tenants) for each in stored.list()] == [
            ("acme", False),
            ("", True),
            ("Acme", False),
        ]
        blocked = BlockedClients(opened)
        assert blocked.list() == [Block(Subject.CLIENT_ID, "pump", mount_point=None)]
        blocked.remove(Block(Subject.CLIENT_ID, "pump"))
        assert settings_of(["jwt"], StoredProviders(opened).choices().settings).jwt.secret
