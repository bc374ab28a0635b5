"""Imports that span several batches are still all or nothing."""

import os
import sqlite3
import threading

import pytest

from sluicemq.identity.answers import Rules
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import X509Credentials
from sluicemq.identity.database import BATCH_ROWS
from sluicemq.identity.errors import DatabaseUnavailableError, EntryExistsError, InvalidError
from sluicemq.identity.imports.blocked_file import import_blocks
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.imports.credentials_import import CredentialsImport, Hashing
from sluicemq.identity.imports.disk_collections import DiskDict, DiskList
from sluicemq.identity.stored_credentials import StoredCredentials

NAMES = [f"{'aBé'[number % 3]}-{number}" for number in range(2 * BATCH_ROWS + 1)]
LINES = ["name,kind,common name\n", *(f"{name},x509,{name}\n" for name in NAMES)]


@pytest.mark.integration
def test_every_row_is_stored_and_read_once(both):
    repository = StoredCredentials(both)
    import_credentials(repository, iter(LINES[::2]))
    report = import_credentials(repository, iter(LINES))
    assert (report.added, report.replaced) == (BATCH_ROWS + 1, BATCH_ROWS)
    assert sorted(credentials.name for credentials in repository.scan()) == sorted(NAMES)


def test_every_block_is_stored_and_read_once(both):
    repository = BlockedClients(both)
    import_blocks(repository, ["value\n", *(f"{name}\n" for name in NAMES)])
    assert next(repository.scan()).value in NAMES  # abandons a cursor
    assert sorted(block.value for block in repository.scan()) == sorted(NAMES)


@pytest.mark.integration
def test_a_scan_reads_one_snapshot(both):
    repository = StoredCredentials(both)
    import_credentials(repository, LINES)
    before, scan = repository.list(), repository.scan()
    first = next(scan)
    repository.remove(before[-1].name)
    assert [first, *scan] == before


@pytest.mark.integration
@pytest.mark.parametrize(
    ("last", "said"),
    [(LINES[1], "already used in line 2"), (f"z,x509,{NAMES[0]}", "same client"), ('"z', "not CSV")],
)
def test_a_bad_last_row_stores_nothing(repository, last, said):
    with pytest.raises((InvalidError, EntryExistsError), match=f"line {len(LINES) + 1}: .*{said}"):
        import_credentials(repository, [*LINES, last])
    assert repository.list() == []


@pytest.mark.integration
@pytest.mark.parametrize("change", ["rules", "removal", "same client"])
def test_a_conflict_in_the_last_batch_undoes_the_others(both, change):
    repository = StoredCredentials(both)
    repository.add(X509Credentials(name=NAMES[-1], common_name="old"))
    batch = CredentialsImport(repository)
    for line, name in enumerate(NAMES):
        batch.add(line, X509Credentials(name=name, common_name=name))
    if change == "rules":
        repository.change_rules({NAMES[-1]: lambda _: Rules((), ())})
    elif change == "removal":
        repository.remove(NAMES[-1])
    else:
        repository.add(X509Credentials(name="other", common_name=NAMES[-1]))
    before = repository.list()
    with pytest.raises(EntryExistsError, match="changed during the import"):
        batch.finish(dry_run=False)
    assert repository.list() == before


def test_passwords_are_hashed_on_all_cores(database, monkeypatch):
    cores, progress = 6, []
    all_busy = threading.Barrier(cores, timeout=60)

    def hash_password(password):
        all_busy.wait()
        return f"hash of {password.decode()}"

    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(cores)), raising=False)
    monkeypatch.setattr("sluicemq.identity.passwords.hash_password", hash_password)
    repository = StoredCredentials(database)
    lines = ["name,username,password\n", *(f"{name},{name},{name}\n" for name in NAMES[:360])]
    import_credentials(repository, lines, hashing=Hashing.on_all_cores(lambda *now: progress.append(now)))
    assert progress == [(0, 360), (150, 360), (300, 360), (360, 360)]
    assert all(
        credentials.password_hash == f"hash of {credentials.name}" for credentials in repository.list()
    )


def test_disk_collections_behave_like_the_built_in_ones():
    items = [(name, name * 1_000) for name in NAMES]  # more than the cache holds
    found, expected = DiskDict(items), dict(items)
    for listing in (found, expected):
        listing[NAMES[0]] = "changed in place"
        del listing[NAMES[1]]
        listing["007"], listing["7"] = 1, 2
    assert list(found.items()) == list(expected.items())
    assert NAMES[1] not in found
    listed = DiskList()
    listed += NAMES
    assert (listed, listed[-1], listed[1:3]) == (NAMES, NAMES[-1], NAMES[1:3])


def test_a_full_disk_names_the_remedy(monkeypatch):
    small = sqlite3.connect("")
    small.execute("PRAGMA max_page_count = 10")
    monkeypatch.setattr(sqlite3, "connect", lambda *_, **__: small)
    with pytest.raises(DatabaseUnavailableError, match="full; set TMPDIR"):
        DiskDict([("a", "a" * 1_000_000)])
