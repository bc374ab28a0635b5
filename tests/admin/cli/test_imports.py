"""Imports of files as people save them, dry runs, widened rights, and the export."""

import csv
import re
from contextlib import closing
from dataclasses import replace

import pytest

from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.database import open_database
from sluicemq.identity.passwords import is_password
from sluicemq.identity.stored_credentials import StoredCredentials

pytestmark = pytest.mark.integration


def stored(sluicemq, repository=StoredCredentials):
    with closing(open_database(sluicemq.url)) as database:
        return repository(database).list()


@pytest.fixture
def pump(sluicemq):
    sluicemq.works(
        "credentials add pump --client-id p --username bert --publish a --no-subscribe --password-stdin",
        stdin="old",
    )
    return sluicemq


@pytest.mark.parametrize(
    "content",
    [
        b"Name, Username, Password\nboiler , anna, one",
        '"Name","Username","Password"\r\n"boiler","anna","one"'.encode("utf-8-sig"),
        "NAME\tUser name\tPassword\r\nboiler\tanna\tone".encode("utf-16"),
        b"Devices, March;;\n\nName;Username;Password\n; ;\nboiler;anna;one",
        b"Name,Username,Password,\rboiler,anna,one,",
        b"```csv\nName,Username,Password\nboiler,anna,one\n```\n",
    ],
)
def test_saved_forms_read_like_a_clean_file(sluicemq, tmp_path, content):
    (tmp_path / "f").write_bytes(content)
    sluicemq.works(f"credentials import {tmp_path}/f")
    (credentials,) = stored(sluicemq)
    assert (credentials.name, credentials.username) == ("boiler", "anna")
    assert is_password(b"one", credentials.password_hash)


def test_spaces_around_passwords_are_reported(sluicemq):
    file = sluicemq.file("f", "name,username,password", 'a,a," one"', "b,b, two")
    report = sluicemq.works("credentials import", file).out
    assert "line 2: password: kept" in report
    assert "line 3: password: removed" in report
    assert is_password(b" one", stored(sluicemq)[0].password_hash)


def test_missing_columns_keep_stored_values(pump):
    (before,) = stored(pump)
    assert (
        pump.works("credentials import", pump.file("f", "Name,Username,Password", "pump,bert,new")).out == ""
    )
    (after,) = stored(pump)
    assert (after.client_id, after.rules) == ("p", before.rules)
    assert is_password(b"new", after.password_hash)


@pytest.mark.parametrize(
    ("command", "text", "change"),
    [
        ("credentials", "name,client id\npump,", "no longer requires the client id 'p'"),
        ("credentials", "name,sub auth rule patterns\npump,*", "may subscribe to everything"),
        ("credentials", "name,publish filters\npump,a", "loses the publish deny rule secret"),
        ("acl", "Credentials, Action, Filter\npump, Publish, b/#", "may publish to b/#"),
        ("blocked", "value,expires at\nx,2099-01-01", "ends earlier"),
    ],
)
def test_widening_is_reported_and_a_dry_run_stores_nothing(pump, command, text, change):
    pump.works("blocked add x")
    pump.works("acl add pump publish secret --deny")
    before, file = (stored(pump), stored(pump, BlockedClients)), pump.file("f", text)
    preview = pump.works(f"{command} import --dry-run", file).out
    assert re.match(f"Rights widen: .*{change}", preview)
    assert (stored(pump), stored(pump, BlockedClients)) == before
    assert pump.works(f"{command} import", file).out == preview
    assert (stored(pump), stored(pump, BlockedClients)) != before


def test_blocked_ignores_spaces_and_letter_case(sluicemq):
    sluicemq.works("blocked import", sluicemq.file("f", "By, Value", "Client ID, pump-7"))
    assert [(block.subject, block.value) for block in stored(sluicemq, BlockedClients)] == [
        ("client-id", "pump-7")
    ]


def test_a_wildcard_in_a_pattern_gets_a_warning_and_works_in_a_filter(pump):
    file = pump.file("f", "name,pub auth rule patterns", "pump,sensors/#")
    assert "sensors/.*" in pump.works("credentials import", file).out
    assert pump("acl check pump publish sensors/1").status == 1
    pump.works("acl add pump publish sensors/# --filter")
    pump.works("acl check pump publish sensors/1")


@pytest.mark.parametrize(("content", "said"), [(b"\0", "NUL bytes"), (b"a", "line 1 of .* has more than")])
def test_a_large_file_without_lines_is_rejected(sluicemq, tmp_path, content, said):
    (tmp_path / "large").write_bytes(content * 5_000_000)
    assert re.search(said, sluicemq.fails(f"credentials import {tmp_path}/large", status=2))


def test_extra_columns_are_skipped_only_by_name(sluicemq):
    header = "#,Name,Notes,Username,Password,Site owner"
    file = sluicemq.file("f", header, '1,a,"two\nlines",anna,one,x', header, "2,b,,bert,two,")
    command = "credentials import --ignore-column # --ignore-column NOTES"
    assert re.search("column 6 is unknown.*--ignore-column", sluicemq.fails(command, file, status=2))
    command += " --ignore-column site_owner"
    assert "'name' is required" in sluicemq.fails(command, file, "--ignore-column=name", status=2)
    assert "line" not in sluicemq.works(command, file).out
    assert [credentials.username for credentials in stored(sluicemq)] == ["anna", "bert"]
    shifted = sluicemq.file("f", header, "1,a,one,two,anna,one,x")
    assert "cell 7 has no column" in sluicemq.fails(command, shifted, status=2)


def test_import_mosquitto(sluicemq):
    passwords = sluicemq.file("passwd", f"anna:$6$c2FsdA==${'A' * 86}==")
    acl = sluicemq.file("acl", "pattern write %u/#", "user gone")
    command = f"credentials import-mosquitto {passwords} --acl {acl}"
    assert "line 2: 'gone' is not in the password file" in sluicemq.works(command, "--dry-run").out
    assert stored(sluicemq) == []
    sluicemq.works(command)
    sluicemq.works("acl check anna publish anna/1")


def test_the_export_has_no_formulas_and_round_trips(pump, tmp_path):
    for name in ("=1+1", "'=1", "@a;=b%3B", " -a\r\n\x1b ", "007", 'ü,"x"'):
        pump.works("credentials add-x509", name, "--common-name", name, "--publish", "a", "--publish", name)
    pump.works("credentials add-scram s --username s --publish-filter +/a --password-stdin", stdin="pw")

    def contents():
        return [replace(credentials, id=None, revision=0) for credentials in stored(pump)]

    before, text = contents(), pump.works("credentials export").out
    assert "argon2" not in text
    for separator in ",;":
        cells = [cell for row in csv.reader(text.splitlines(), delimiter=separator) for cell in row]
        assert all(cell.isprintable() and not cell.strip().startswith(tuple("=+-@")) for cell in cells)
    assert pump.works("credentials import", pump.file("f", text)).out == ""
    assert contents() == before

    file = tmp_path / "all.csv"
    pump.works(f"credentials export {file} --with-hashes")
    assert file.stat().st_mode & 0o077 == 0
    pump.url += "2"
    pump.works(f"credentials import {file} --database {pump.url}")
    assert contents() == before


def test_control_characters_are_never_echoed(sluicemq):
    for command in (
        "blocked add",
        "blocked remove",
        "credentials add-x509 --common-name c",
        "credentials remove",
    ):
        assert r"a\x1b[2J" in sluicemq.works(command, "a\x1b[2J").err
