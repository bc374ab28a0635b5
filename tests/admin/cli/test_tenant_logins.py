"""No command gives a login more than somebody has chosen, or gives it to another tenant."""

import pytest

from sluicemq.identity.rules import Permissions
from sluicemq.identity.stored_credentials import StoredCredentials

pytestmark = pytest.mark.integration

FIRST, SECOND = (f"$7$101$c2FsdA==${letter * 85}A==" for letter in "AB")
ACL = "user gate", "topic read #", "topic deny north/keys/#", "pattern write north/%u/%c/#"


@pytest.fixture
def stored(database):
    return StoredCredentials(database)


@pytest.mark.parametrize(
    "add",
    [
        "add b --username b --password-stdin",
        "add-scram b --username b --password-stdin",
        "add-x509 b --common-name b",
    ],
)
def test_once_a_tenant_exists_new_credentials_name_one_or_all(sluicemq, stored, add):
    sluicemq.works("credentials add-x509 early --common-name early")
    first = sluicemq.works("credentials add-x509 a --common-name a --mount-point north")
    assert "neither a mount point nor all" in sluicemq.fails(f"credentials {add}", status=2, stdin="pw")
    assert "1 stored credentials name neither" in first.err
    assert "only in case" in sluicemq.fails(f"credentials {add} --mount-point North", status=2, stdin="pw")
    sluicemq.fails(f"credentials {add} --mount-point north --all-tenants", status=2, stdin="pw")
    sluicemq.works(f"credentials {add} --all-tenants", stdin="pw")
    sluicemq.fails("credentials confine a --mount-point", "", status=2)
    assert [(each.mount_point, each.all_tenants) for each in stored.list()] == [
        ("north", False),
        ("", True),
        ("", False),
    ]


@pytest.mark.parametrize(
    ("rows", "line"), [(["a,x509,a,north", "b,x509,b,"], 3), (["b,x509,b,", "a,x509,a,north"], 2)]
)
def test_a_row_with_an_empty_mount_point_is_an_error(sluicemq, stored, rows, line):
    file = sluicemq.file("fleet.csv", "Name,Kind,Common name,Mount point", *rows)
    assert f"line {line}: the credentials 'b' name neither" in sluicemq.fails(
        "credentials import", file, status=2
    )
    assert stored.list() == []
    assert "another tenant" in sluicemq.fails("credentials import --mount-point south", file, status=2)
    sluicemq.works("credentials import --mount-point north", file)
    assert {each.mount_point for each in stored.list()} == {"north"}


def test_an_export_keeps_all_tenants_and_an_import_names_it(sluicemq, stored):
    sluicemq.works("credentials add-x509 b --common-name b")
    rows = "Name,Kind,Common name,Mount point,All tenants", "a,x509,a,north,", "b,x509,b,,yes"
    assert "'b' sees all tenants" in sluicemq.works("credentials import", sluicemq.file("f", *rows)).out
    exported = sluicemq.file("exported", sluicemq.works("credentials export").out)
    for name in "ab":
        stored.remove(name)
    sluicemq.works("credentials import", exported)
    assert [(each.mount_point, each.all_tenants) for each in stored.list()] == [("north", False), ("", True)]


def test_a_second_customers_file_replaces_nothing_of_the_first(sluicemq, stored):
    sluicemq.works("credentials import-mosquitto", sluicemq.file("first", f"homeassistant:{FIRST}"))
    sluicemq.works("credentials confine homeassistant --mount-point north")
    before = stored.list()
    passwords = sluicemq.file("second", f"other:{SECOND}", f"homeassistant:{SECOND}")
    table = sluicemq.file(
        "second.csv", "Name,Username,Password hash", f"homeassistant,homeassistant,{SECOND}"
    )
    for options in "", "--mount-point south", "--all-tenants":
        for command, file, status in ("import-mosquitto", passwords, 2), ("import", table, 1):
            error = sluicemq.fails(f"credentials {command} {options}", file, status=status)
            assert "line 2" in error
            assert "the tenant 'north'" in error
    assert stored.list() == before
    sluicemq.works("credentials import-mosquitto --mount-point north", passwords)
    assert stored.get("homeassistant").password_hash == SECOND


def test_a_customers_file_does_not_replace_the_operators_login(sluicemq, stored):
    own = sluicemq.file("own", f"admin:{FIRST}")
    sluicemq.works("credentials import-mosquitto --all-tenants", own)
    theirs = sluicemq.file("theirs", f"admin:{SECOND}")
    assert "outside the tenants" in sluicemq.fails(
        "credentials import-mosquitto --mount-point north", theirs, status=2
    )
    sluicemq.works("credentials add-x509 a --common-name a --mount-point north")
    assert "name neither" in sluicemq.fails("credentials import-mosquitto", theirs, status=2)
    assert stored.get("admin").password_hash == FIRST
    sluicemq.works("credentials import-mosquitto --mount-point north", own)  # the same login may be moved


def test_confining_does_not_change_what_mosquittos_rules_mean(sluicemq, stored):
    files = sluicemq.file("passwords", f"gate:{FIRST}"), "--acl", sluicemq.file("acl", *ACL)
    sluicemq.works("credentials import-mosquitto", *files)
    assert "--rules" in sluicemq.fails("credentials confine gate --mount-point north", status=2)
    assert "--rules" in sluicemq.fails(
        "credentials import", sluicemq.file("f", "Name,Mount point", "gate,north"), status=2
    )
    assert "--rules" in sluicemq.fails("credentials import-mosquitto --mount-point north", files[0], status=2)
    sluicemq.works("credentials confine gate --mount-point north --rules translate")
    translated = stored.get("gate").rules
    permissions = Permissions(translated, "c1", "gate")
    assert [permissions.may_receive(topic) for topic in ("keys/gate", "plant")] == [False, True]
    assert permissions.publish("gate/c1/state")

    sluicemq.works("credentials import-mosquitto --mount-point north/", *files)
    sluicemq.works("credentials confine gate --mount-point south")
    assert stored.get("gate").rules == translated
    sluicemq.fails("credentials confine gate --all-tenants", status=2)
    sluicemq.works("credentials confine gate --all-tenants --rules translate")
    assert not Permissions(stored.get("gate").rules, "c1", "gate").may_receive("south/keys/gate")


def test_a_block_can_be_limited_to_a_tenant(sluicemq):
    scopes = "", "--mount-point north", "--outside-tenants"
    for scope in scopes:
        sluicemq.works(f"blocked add sensor-1 {scope}")
    sluicemq.works("blocked import", sluicemq.file("f", "Value,Mount point", "sensor-1,south/"))
    assert sluicemq.works("blocked list").out.count("sensor-1") == 4
    for scope in *scopes, "--mount-point south":
        sluicemq.works(f"blocked remove sensor-1 {scope}")
    assert "give 'x'" in sluicemq.fails("blocked add $tenant:north:x --mount-point south", status=2)


def test_the_first_tenant_and_a_shortened_block_get_a_warning(sluicemq):
    sluicemq.works("credentials add-x509 backend --common-name backend --all-tenants")
    added = [
        sluicemq.works(f"credentials add-x509 {name} --common-name {name} --mount-point {name}")
        for name in "ab"
    ]
    assert ["1 stored credentials see all tenants" in each.err for each in added] == [True, False]
    blocked = [
        sluicemq.works(f"blocked add pump {length}") for length in ("--for 1h", "--for 2h", "", "--for 1h")
    ]
    assert ["blocked for longer" in each.err for each in blocked] == [False, False, False, True]
