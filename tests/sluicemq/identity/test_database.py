"""Opening a database: URLs, the file's mode, migrations; and the revisions of its groups."""

import os
import sqlite3
import subprocess
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from sqlalchemy import create_engine

from sluicemq.identity.database import Database, Group, open_database
from sluicemq.identity.engine import is_new, shown
from sluicemq.identity.errors import DatabaseUnavailableError, DatabaseUrlError
from sluicemq.identity.models import Model
from sluicemq.identity.users import Users
from sluicemq.stores import open_store
from sluicemq.stores.messages import MessageStore
from sluicemq.stores.sql_engine import parse_url
from tests.sluicemq.stores.servers import StoreServer, free_port

SECRET = "s3cr"


@pytest.mark.parametrize(
    ("url", "without"),
    [
        ("sqlite:////data/identity.db", "sqlite:////data/identity.db"),
        ("sqlite:///identity.db", "sqlite:///identity.db"),
        ("postgresql://me:s3cr@h:1/db", "postgresql://me:***@h:1/db"),
        ("postgresql://me:s3cr@s3cr@h/db", "postgresql://me:***@h/db"),
        ("postgresql://me:s3cr/s3cr@h/db", "postgresql://me:***@h/db"),
        ("postgresql://me:s3cr?s3cr#@h/db", "postgresql://me:***@h/db"),
        ("postgresql://me@h/db?password=s3cr", "postgresql://me@h/db"),
        ("postgresql+psycopg://h/db", "postgresql+psycopg://h/db"),
    ],
)
def test_no_password_is_shown(url: str, without: str) -> None:
    assert shown(url) == without


@pytest.mark.parametrize(
    ("url", "said"),
    [
        ("", "must begin with sqlite:/// or postgresql://"),
        ("s3cr", "must begin with"),
        ("oracle://me:s3cr@h/db", "must begin with"),
        ("mysql://me:s3cr@h", "invalid database URL"),
        ("sqlite://", r"needs a file: use a URL such as sqlite:///identity\.db"),
        ("sqlite:///:memory:", "needs a file"),
        (
            "sqlite:////nowhere/at/all/identity.db",
            "directory /nowhere/at/all does not exist",
        ),
        ("sqlite:////dev", "cannot be opened"),
        (
            "postgresql://me:s3cr@h:port/db",
            "invalid database URL postgresql://…: use postgresql://user:password@host",
        ),
        ("postgresql://me:s3cr:s3cr@h:s3cr", "invalid database URL"),
        ("postgresql:me:s3cr@h", "must begin with"),
    ],
)
def test_an_invalid_url_is_rejected(url: str, said: str) -> None:
    with pytest.raises(DatabaseUrlError, match=said) as caught:
        open_database(url)
    assert "\n" not in str(caught.value)
    assert SECRET not in str(caught.value)
    assert caught.value.__cause__ is None or SECRET not in str(caught.value.__cause__)


@pytest.mark.parametrize("scheme", ["postgresql", "mysql", "mariadb"])
def test_an_unreachable_server_is_reported_without_the_password(scheme: str) -> None:
    with pytest.raises(
        DatabaseUnavailableError, match=rf"{scheme}://me:\*\*\*@127.0.0.1.*cannot be used"
    ) as caught:
        open_database(f"{scheme}://me:{SECRET}@127.0.0.1:{free_port()}/db")
    assert "\n" not in str(caught.value)
    assert SECRET not in str(caught.value)


def test_a_non_database_file_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "identity.db").write_text("no database at all, but long enough to be taken for one" * 9)
    with pytest.raises(DatabaseUnavailableError, match="not a database"):
        open_database(f"sqlite:///{tmp_path}/identity.db")


@pytest.mark.parametrize("mask", [0o000, 0o022, 0o077])
def test_files_are_private_to_the_owner(tmp_path: Path, mask: int) -> None:
    before = os.umask(mask)
    try:
        database = open_database(f"sqlite:///{tmp_path}/identity.db")
        with database.changing(Group.USERS):
            pass
        modes = {path.name: path.stat().st_mode & 0o777 for path in tmp_path.iterdir()}
        database.close()
    finally:
        os.umask(before)
    assert "identity.db-wal" in modes
    assert set(modes.values()) == {0o600}


def test_an_existing_file_is_made_private(tmp_path: Path, open_it: Callable[[str], Database]) -> None:
    path = tmp_path / "identity.db"
    path.touch(0o666)
    path.chmod(0o644)
    open_it(f"sqlite:///{path}")
    assert path.stat().st_mode & 0o777 == 0o600


def test_opening_again_keeps_the_file_locks(tmp_path, open_it):
    path = tmp_path / "identity.db"
    for _ in range(2):
        open_it(f"sqlite:///{path}")
    # On closing, a connection that finds no other's lock deletes the WAL.
    script = (
        "import sqlite3, sys; c = sqlite3.connect(sys.argv[1]); c.execute('PRAGMA schema_version'); c.close()"
    )
    subprocess.run([sys.executable, "-c", script, path], check=True)
    assert (tmp_path / "identity.db-wal").exists()


def test_revisions(both: Database) -> None:
    assert both.revisions() == dict.fromkeys(Group, 0)
    with both.changing(Group.USERS) as (_, revision):
        assert revision == 1
    with pytest.raises(KeyError), both.changing(Group.USERS):
        raise KeyError
    with both.changing(Group.USERS) as (_, revision):
        assert revision == 2
    assert both.revisions() == dict.fromkeys(Group, 0) | {Group.USERS: 2}


def test_a_visible_revision_implies_a_visible_change(both: Database) -> None:
    """A change that began first and is not done holds up the second, so no revision is ever overtaken."""
    order: list[int] = []
    begun = threading.Event()

    def second() -> None:
        begun.set()
        with both.changing(Group.USERS) as (_, revision):
            order.append(revision)

    thread = threading.Thread(target=second)
    with both.changing(Group.USERS) as (_, revision):
        thread.start()
        assert begun.wait(120)
        assert both.revisions()[Group.USERS] == 0
        order.append(revision)
    thread.join()
    assert order == [1, 2]
    assert both.revisions()[Group.USERS] == 2


def test_migrations_match_the_models(server: StoreServer, open_it: Callable[[str], Database]) -> None:
    url = server.fresh()["url"]
    open_it(url)
    engine = create_engine(parse_url(url))
    with engine.connect() as connection:
        context = MigrationContext.configure(connection, opts={"version_table": "identity_version"})
        assert compare_metadata(context, Model.metadata) == []
    engine.dispose()


def test_another_store_may_be_in_the_same_database(
    server: StoreServer, open_it: Callable[[str], Database]
) -> None:
    url = server.fresh()["url"]
    other = MessageStore if url.startswith("mysql") else open_store
    other(url).close()
    database = open_it(url)
    other(url).close()
    assert database.revisions()


def test_concurrent_opens(server: StoreServer, open_it: Callable[[str], Database]) -> None:
    url = server.fresh()["url"]
    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(lambda _: open_it(url).revisions(), range(4)))


def test_errors_omit_the_sql_statement(database: Database, tmp_path: Path) -> None:
    database.close()
    (tmp_path / "identity.db").unlink()
    with sqlite3.connect(tmp_path / "identity.db") as other:
        other.execute("CREATE TABLE something (x)")
    other.close()
    with pytest.raises(DatabaseUnavailableError, match="no such table: identity_revision") as caught:
        database.revisions()
    assert "SELECT" not in str(caught.value)


def test_no_server_fails_on_a_login_with_a_null_character(both):
    assert Users(both).authenticate("a\0", "password") is None


def test_a_database_is_new_until_it_has_our_tables(server, open_it):
    url = server.fresh()["url"]
    assert [is_new(url), is_new(url)] == [True, True]
    open_it(url)
    assert not is_new(url)
    assert not is_new("sqlite:absent.db")
