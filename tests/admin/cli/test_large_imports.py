"""Export, import and list beyond the size of an upload."""

import tracemalloc
from contextlib import redirect_stdout
from dataclasses import replace

import pytest

from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.errors import DatabaseUnavailableError
from sluicemq.identity.filter_rules import FILTER
from sluicemq.identity.imports.credentials_export import export_credentials
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.imports.csv_rows import MAX_IMPORT_BYTES
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.patterns import MAX_PATTERN
from sluicemq.identity.rules import MAX_PATTERNS
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.admin.cli.test_imports import stored

pytestmark = pytest.mark.integration


@pytest.mark.long
def test_memory_does_not_hold_the_file(sluicemq, database, monkeypatch):
    count, length = 250, 20_000  # few, long rows are the cheapest way to a large file

    def run(line):
        tracemalloc.start()
        try:
            with (sluicemq.folder / "out").open("w") as output, redirect_stdout(output):
                sluicemq.works(line)
            assert tracemalloc.get_traced_memory()[1] < count * length, line
        finally:
            tracemalloc.stop()

    monkeypatch.setattr("sluicemq.identity.stored_credentials.BATCH_ROWS", 5)
    monkeypatch.setattr("admin.cli.listing.MAX_TABLE_ROWS", 5)
    hashed = hash_password(b"p")
    users = (BasicCredentials(name=str(n), username=str(n).ljust(length, "u")) for n in range(count))
    StoredCredentials(database).put_if_unchanged([replace(user, password_hash=hashed) for user in users], {})
    sluicemq.works("credentials import", sluicemq.file("f", "name"), "--dry-run")  # loads the modules
    before, file = stored(sluicemq), sluicemq.folder / "all.csv"
    run(f"credentials export {file} --with-hashes")
    run("credentials list")
    sluicemq.url += "2"
    for _ in ("adds", "replaces"):
        run(f"credentials import {file} --database {sluicemq.url}")
    assert [(credentials.username, credentials.password_hash) for credentials in stored(sluicemq)] == [
        (credentials.username, hashed) for credentials in before
    ]


@pytest.mark.parametrize(
    ("command", "header", "row"),
    [
        ("credentials import --ignore-column notes", "name,notes", "a,"),
        ("acl import --ignore-column notes", "credentials,action,filter,notes", "a,publish,x,"),
        ("blocked import --ignore-column notes", "value,notes", "a,"),
        ("credentials import-mosquitto", "# users", f"b:$6$c2FsdA==${'A' * 86}=="),
    ],
)
def test_a_file_may_be_larger_than_an_upload(sluicemq, command, header, row):
    sluicemq.works("credentials add-x509 a --common-name a")
    empty_rows = [" " * (MAX_IMPORT_BYTES // 64)] * 64
    file = sluicemq.file("f", header, *[""] * 20, *empty_rows, row)
    assert " 1" in sluicemq.works(command, file).err


@pytest.mark.long
def test_the_longest_exported_row_is_read(database):
    rules = (FILTER + "\U000e0001" * MAX_PATTERN,) * MAX_PATTERNS  # an invisible character is exported as 12
    longest = BasicCredentials(
        name="a", client_id=";" * 65_535, username=";" * 65_535, rules=Rules(rules, rules)
    )
    repository = StoredCredentials(database)
    import_credentials(repository, export_credentials([longest]), allow_no_password=True)
    assert replace(repository.get("a"), id=None, revision=0) == longest


def test_a_failed_export_leaves_no_file(sluicemq, monkeypatch):
    def scan(_):
        yield BasicCredentials(name="a", username="a")
        raise DatabaseUnavailableError("url", "connection lost")

    monkeypatch.setattr(StoredCredentials, "scan", scan)
    assert "connection lost" in sluicemq.fails(f"credentials export {sluicemq.folder}/all.csv", status=1)
    assert not (sluicemq.folder / "all.csv").exists()


def test_hashing_shows_progress(sluicemq, monkeypatch):
    monkeypatch.setattr("admin.cli.imports._PROGRESS_SECONDS", 0)
    file = sluicemq.file("f", "name,username,password", "a,a,p", "b,b,q")
    assert "Hashed 2 of 2 passwords" in sluicemq.works("credentials import", file).err
