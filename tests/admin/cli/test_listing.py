"""What the list commands share: a limit, a search, JSON, and plain lines for a long list."""

import json
from contextlib import closing

import pytest

from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.identity.database import BATCH_ROWS, open_database
from sluicemq.identity.unauthorized import Unauthorized, UnauthorizedClients

NAMES = [f"pump{number:04}" for number in range(2 * BATCH_ROWS + 1)]


@pytest.fixture
def many(sluicemq):
    rows = (f"{name},x509,{name}\x1b[2J,{name}/#;Küche/+" for name in NAMES)
    sluicemq.works("credentials import", sluicemq.file("f", "name,kind,common name,publish filters", *rows))
    return sluicemq


def objects(result):
    return [json.loads(line) for line in result.out.splitlines()]


@pytest.mark.integration
def test_a_long_list_has_one_escaped_line_per_entry(many):
    header, *lines = many.works("credentials list").out.splitlines()
    assert [line.split()[0] for line in lines] == NAMES
    assert all(line.isprintable() and "Küche/+" in line for line in lines)
    assert lines[-1].index("(everything)") == header.index("subscribe")


@pytest.mark.integration
def test_the_search_comes_before_the_limit(many):
    cut = many.works("credentials list --json --search PUMP09 --limit 3")
    assert [row["name"] for row in objects(cut)] == NAMES[900:903]
    assert "--limit" in cut.err
    whole = many.works("credentials list --search pump1000/# --limit 1")
    assert (NAMES[-1] in whole.out, NAMES[0] in whole.out, whole.err) == (True, False, "")
    nothing = many.works("credentials list --json --search device")
    assert (nothing.out, nothing.err) == ("", "No entry contains 'device'.\n")


def test_json_is_exact_and_has_no_secret(sluicemq):
    name = "é\x9b\n"
    sluicemq.works("credentials add --username u --no-publish --password-stdin", name, stdin="p")
    listed = sluicemq.works("credentials list --json")
    assert listed.out.isascii()
    assert objects(listed) == [
        {
            "name": name,
            "kind": "basic",
            "client_type": "DEVICE",
            "client_id": None,
            "username": "u",
            "common_name": None,
            "is_pattern": False,
            "has_password": True,
            "enabled": True,
            "limits": {"connections": None, "publish_rate": None, "subscriptions": None},
            "rules": {"publish": [], "subscribe": None},
            "mount_point": None,
            "all_tenants": False,
            "client_id_prefix": None,
        }
    ]


@pytest.mark.integration
def test_users(sluicemq):
    for name in ("anna", "bert", "berta"):
        sluicemq.works("users add --password-stdin", name, stdin="a long enough password")
    (found,) = objects(sluicemq.works("users list --json --search BERT --limit 1"))
    assert found == {"name": "bert", "role": "administrator", "created_at_ms": found["created_at_ms"]}


def test_a_search_finds_an_unauthorized_client_beyond_the_default_limit(sluicemq):
    now = epoch_ms()
    with closing(open_database(sluicemq.url)) as database:
        UnauthorizedClients(database).record(
            Unauthorized(name, "192.0.2.7", None, "wrong", now - age) for age, name in enumerate(NAMES[:102])
        )
    assert len(objects(sluicemq.works("unauthorized list --json"))) == 100
    (found,) = objects(sluicemq.works("unauthorized list --json --search", NAMES[101]))
    assert (found["client_id"], found["at_ms"]) == (NAMES[101], now - 101)


@pytest.mark.integration
def test_rules(many):
    rows = (f"{name},subscribe,{name}/x,note" for name in NAMES)
    file = many.file("f", "credentials,action,filter,notes", *rows, f"{NAMES[0]},subscribe,last,")
    many.works("acl import --ignore-column notes", file)
    listed = objects(many.works("acl list --json"))
    assert [row["rules"]["subscribe"][0] for row in listed] == [f"(?filter){name}/x" for name in NAMES]
    assert objects(many.works("acl list --json --search LAST --limit 1")) == listed[:1]


@pytest.mark.integration
def test_blocks(sluicemq):
    lines = ["value,notes", *(f"{name},note" for name in NAMES)]
    command = "blocked import --ignore-column notes"
    assert f"line {len(lines) + 1}" in sluicemq.fails(command, sluicemq.file("f", *lines, ",x"), status=2)
    assert objects(sluicemq.works("blocked list --json")) == []
    sluicemq.works(command, sluicemq.file("f", *lines))
    assert [line.split()[1] for line in sluicemq.works("blocked list").out.splitlines()[1:]] == NAMES
    assert objects(sluicemq.works("blocked list --json --search PUMP09 --limit 1")) == [
        {
            "subject": "client-id",
            "value": NAMES[900],
            "mount_point": None,
            "is_pattern": False,
            "reason": "",
            "expires_at_ms": None,
        }
    ]
