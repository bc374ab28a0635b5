"""Parsing credentials from CSV, and the errors for invalid files."""

import csv
import io
from dataclasses import replace

import bcrypt
import pytest

from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.credentials import BasicCredentials, Credentials, ScramCredentials, X509Credentials
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.imports.csv_rows import read_rows
from sluicemq.identity.passwords import hash_password, is_password
from sluicemq.identity.stored_credentials import StoredCredentials

SECRET = "s3cret-pw"


@pytest.fixture
def read(database):
    """Imports lines, and returns the stored credentials by name, without what the database adds."""

    def read(*lines: str) -> list[Credentials]:
        repository = StoredCredentials(database)
        import_credentials(repository, "\n".join(lines), allow_no_password=True)
        return [replace(credentials, id=None, revision=0) for credentials in repository.list()]

    return read


def test_tbmq_columns_are_accepted(read) -> None:
    manager, sensor = read(
        "Name,Client type,Client ID,Username,Password,Sub auth rule patterns,Pub auth rule patterns,Description",
        f"Sensor,DEVICE,sensor-01,user-01,{SECRET},sensors/1/data;sensors/all/.*,sensors/1/cmd,a sensor",
        "Manager,APPLICATION,manager-01,,,,alerts/.*,",
    )
    assert isinstance(sensor, BasicCredentials)
    assert is_password(SECRET.encode(), sensor.password_hash or "")
    assert (sensor.client_id, sensor.username) == ("sensor-01", "user-01")
    assert sensor.rules == Rules(("sensors/1/cmd",), ("sensors/1/data", "sensors/all/.*"))
    assert manager == BasicCredentials(
        name="Manager",
        client_type=ClientType.APPLICATION,
        client_id="manager-01",
        rules=Rules(("alerts/.*",), ()),
    )


@pytest.mark.parametrize("separator", ",;\t|")
@pytest.mark.parametrize("above", ["", "sep=,\n", "Devices, by name; hall 2\n\n"])
@pytest.mark.parametrize("notes", ["Notes", "Notes, other", "Owner's notes"])
@pytest.mark.parametrize("quoting", [csv.QUOTE_MINIMAL, csv.QUOTE_ALL])
def test_a_spreadsheet_reads_alike_in_any_dialect(separator, above, notes, quoting):
    text = io.StringIO()
    text.write(above.replace("sep=,", f"sep={separator}"))
    writer = csv.writer(text, delimiter=separator, quoting=quoting, lineterminator="\n")
    writer.writerows([["Name", notes, "Password"], ["pump", "x", "a,b;c|d"]])
    rows = read_rows(text.getvalue(), ["name", "password"], "name", [], ignored=[notes])
    assert [row for _, row in rows] == [{"name": "pump", "password": "a,b;c|d"}]


def test_each_kind(read) -> None:
    basic, exact, pattern, scram = read(
        "\ufeffkind,NAME,client_id,username,password,common-name,common name is pattern",
        f'basic,"a, b",c,,"{SECRET}""x",,',
        "x509,b,,,,device,",
        "x509,c,,,,dev.*,TRUE",
        f"scram,d,,u,{SECRET}",
        "",
    )
    assert isinstance(basic, BasicCredentials)
    assert basic.name == "a, b"
    assert is_password(f'{SECRET}"x'.encode(), basic.password_hash or "")
    assert basic.rules == Rules()
    assert exact == X509Credentials(name="b", common_name="device")
    assert pattern == X509Credentials(name="c", common_name="dev.*", is_pattern=True)
    assert isinstance(scram, ScramCredentials)
    assert sorted(scram.verifiers) == ["SCRAM-SHA-256", "SCRAM-SHA-512"]


@pytest.mark.integration
@pytest.mark.parametrize(
    ("lines", "said"),
    [
        ([], "no header"),
        (["client_id,password", f"a,{SECRET}"], "the column 'name' is missing"),
        ([f"a,b,{SECRET}"], "no header"),
        ([f"name,{SECRET}"], "line 1: column 2 is unknown"),
        (["name,Notes"], "--ignore-column Notes,"),
        (["name,username,Room 2"], "--ignore-column 'Room 2',"),
        (["name,Name"], "appears twice"),
        (["name,client_id,password", f"a,c,{SECRET},x"], "line 2: cell 4 has no column"),
        (["name,client_id", "a,c", "b,d", "a,e"], "line 4: the name is already used in line 2"),
        (["name,client_id,password", f",c,{SECRET}"], "line 2: the credentials name is empty"),
        (["name,password", f"a,{SECRET}"], "line 2: the credentials 'a' need a client id"),
        (["name,client_id,client type", f"a,c,{SECRET}"], "line 2: client type: write one of"),
        (["name,client_id,kind", f"a,c,{SECRET}"], "line 2: kind: write one of"),
        (["name,kind,common name", "a,x509,"], "line 2: the common name is empty"),
        (["name,kind,common name,common name is pattern", "a,x509,(,yes"], "line 2: the pattern"),
        (["name,kind,common name,common name is pattern", f"a,x509,b,{SECRET}"], "write true or false"),
        (["name,kind,username", "a,scram,u"], "line 2: the credentials 'a' need a password"),
        (["name,client_id,pub auth rule patterns", "a,c,("], "line 2: the pattern"),
        (["name,client_id", '"a"b,c'], "line 2: this is not CSV"),
        (["name,client_id,description", 'a,c,"two\nlines"', "a,d,"], "line 4: the name"),
        (["a,c", "name,client_id"], "line 1 looks like data"),
        (["name,client_id", "," * 5_000_000], "line 2: .*row larger than"),
        (["name,client_id,password hash", f"a,c,{SECRET}"], "line 2: the password hash is damaged"),
        (["name,kind,username,password hash", "a,scram,u,[]"], "line 2: .*not a SCRAM verifier"),
        (["name,client_id,publish filters", "a,c,a/#/b"], "line 2: .*must be the last level"),
        (["anna:$7$101$salt$digest"], "import-mosquitto"),
    ],
)
def test_a_dry_run_rejects_an_invalid_file(database, lines, said):
    with pytest.raises(InvalidError, match=said) as caught:
        import_credentials(
            StoredCredentials(database), "\n".join(lines), allow_no_password=True, dry_run=True
        )
    assert SECRET not in str(caught.value)
    assert "\n" not in str(caught.value)


def test_a_row_can_take_the_client_that_an_earlier_row_gave_up(both):
    repository = StoredCredentials(both)
    for rows in ("a,1\nb,2", "b,3\na,2\nc,1"):
        import_credentials(repository, f"name,client id\n{rows}", allow_no_password=True)
    assert [credentials.client_id for credentials in repository.list()] == ["2", "3", "1"]


def test_an_invisible_character_is_reported(database):
    report = import_credentials(
        StoredCredentials(database), "name,username,password\na,a\u200b,p", dry_run=True
    )
    assert "line 2: username: contains an invisible or control character" in report.warnings


def test_a_label_before_a_hash_is_removed(read):
    blowfish, argon2 = bcrypt.hashpw(b"pw", bcrypt.gensalt(4, b"2a")).decode(), hash_password(b"pw")
    for bare, labels in (
        (blowfish, ("{bcrypt}", "{CRYPT}", "{BLF-CRYPT}", "bcrypt$")),
        (argon2, ("{argon2}", "{argon2@SpringSecurity_v5_8}", "{ARGON2ID}", "argon2")),
    ):
        for label in labels:
            assert read("name,username,password hash", f'a,a,"{label}{bare}"')[0].password_hash == bare
            with pytest.raises(InvalidError, match="is a hash"):
                read("name,username,password", f'a,a,"{label}{bare}"')
    for label in ("bcrypt_sha256$", "{noop}", "{argon2}"):
        with pytest.raises(InvalidError, match="unsupported"):
            read("name,username,password hash", f"a,a,{label}{blowfish}")
