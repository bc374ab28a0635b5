"""The identity database's backup and restore procedure from docs/backup.md."""

import shutil
import sqlite3
import subprocess
import threading
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import Database, Group
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.sluicemq.stores.servers import POSTGRESQL, StoreServer, postgres_programs

pytestmark = pytest.mark.integration

COPIED = 40
"""Credentials that are surely in the copy; others are written while it is made."""


def fill(database: Database, numbers: range) -> None:
    credentials = StoredCredentials(database)
    for number in numbers:
        credentials.add(BasicCredentials(name=f"c{number}", client_id=f"d{number}"))


def test_sqlite_online_backup_and_restore(tmp_path: Path, open_it: Callable[[str], Database]) -> None:
    file, copy = tmp_path / "identity.db", tmp_path / "copy.db"
    database = open_it(f"sqlite:///{file}")
    fill(database, range(COPIED))
    writer = threading.Thread(target=fill, args=(database, range(COPIED, 2 * COPIED)))
    writer.start()
    with closing(sqlite3.connect(file)) as connection:
        connection.execute(f"VACUUM INTO '{copy}'")
    writer.join()
    StoredCredentials(database).remove("c0")
    database.close()

    # The database is lost but its sidecar files remain; they must not be applied to the backup.
    file.write_bytes(b"lost")
    Path(f"{file}-wal").write_bytes(b"of another file")
    for name in ("", "-wal", "-shm"):
        Path(f"{file}{name}").unlink(missing_ok=True)
    shutil.copy(copy, file)
    restored = open_it(f"sqlite:///{file}")
    names = {credentials.name for credentials in StoredCredentials(restored).list()}
    assert {f"c{number}" for number in range(COPIED)} <= names, "c0 too, which was removed after the copy"
    assert restored.revisions()[Group.CREDENTIALS] == len(names), "revision and credentials are of one moment"
    assert file.stat().st_mode & 0o077 == 0
    StoredCredentials(restored).add(BasicCredentials(name="new", client_id="new"))


@pytest.mark.parametrize("server", [POSTGRESQL], indirect=True)
def test_postgresql_dump_and_restore(server: StoreServer, open_it: Callable[[str], Database]) -> None:
    programs = postgres_programs()
    before, after = server.fresh()["url"], server.fresh()["url"]
    database = open_it(before)
    fill(database, range(COPIED))
    dump = subprocess.run(
        [str(programs / "pg_dump"), "--format=custom", before], check=True, capture_output=True
    ).stdout
    subprocess.run(
        [str(programs / "pg_restore"), f"--dbname={after}"], input=dump, check=True, capture_output=True
    )
    restored = open_it(after)
    assert {credentials.name for credentials in StoredCredentials(restored).list()} == {
        f"c{n}" for n in range(COPIED)
    }
    assert restored.revisions() == database.revisions()
