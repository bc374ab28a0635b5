"""`sluicemq blocked` and `sluicemq unauthorized`."""

import time

import pytest

from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.unauthorized import Unauthorized, UnauthorizedClients
from tests.admin.cli.identity_command import Command
from tests.admin.cli.test_imports import stored

pytestmark = pytest.mark.integration


def test_add_list_remove(sluicemq: Command) -> None:
    sluicemq.works("blocked", "add", "bad", "--reason", "makes noise")
    sluicemq.works(r"blocked add 10\..* --by address --pattern --until 2030-12-31T18:00:00+01:00")
    sluicemq.works("blocked add u --by username --until 2001-01-01")
    listed = sluicemq.works("blocked", "list").out
    for text in ("bad", "makes noise", r"10\..*", "2030-12-31 17:00:00Z", "2001-01-01 00:00:00Z (expired)"):
        assert text in listed
    sluicemq.works("blocked", "tidy")
    sluicemq.works("blocked", "remove", "bad")
    sluicemq.works(r"blocked remove 10\..* --by address --pattern")
    assert stored(sluicemq, BlockedClients) == []


@pytest.mark.parametrize(
    ("duration", "seconds"), [("90s", 90), ("30m", 1800), ("12h", 43_200), ("7d", 604_800)]
)
def test_a_duration_sets_the_expiry(sluicemq: Command, duration: str, seconds: int) -> None:
    before = int(time.time() * 1000)
    sluicemq.works("blocked", "add", "c", "--for", duration)
    after = int(time.time() * 1000)
    (block,) = stored(sluicemq, BlockedClients)
    assert block.expires_at_ms is not None
    assert before <= block.expires_at_ms - seconds * 1000 <= after


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("add a --for 5", 2, "Invalid duration"),
        ("add a --for 5s --until 2030-01-01", 2, "give one of them"),
        ("add a --until tomorrow", 2, "is not a valid time"),
        ("add a --by address", 2, "is not an IP address"),
        ("add 10.1.2.3", 2, "give --by address or --by client-id"),
        ("add ( --pattern", 2, "is invalid"),
        ("remove a", 1, "is not blocked by client-id"),
        ("remove a --pattern", 1, "is not blocked by client-id pattern"),
    ],
)
def test_invalid_arguments_are_rejected(sluicemq: Command, words: str, status: int, said: str) -> None:
    assert said in sluicemq.fails("blocked", *words.split(), status=status)


def test_import(sluicemq: Command) -> None:
    path = sluicemq.file(
        "b.csv", "By,Value,Pattern,Reason,Expires at", "username,u", ",c,,noise,2030-01-01T00:00:00Z",
        "address,.*,true,", "",
    )  # fmt: skip
    assert sluicemq.works("blocked", "import", path).err == "Blocked 3\n"
    assert stored(sluicemq, BlockedClients) == [
        Block(Subject.ADDRESS, ".*", is_pattern=True),
        Block(Subject.CLIENT_ID, "c", reason="noise", expires_at_ms=1_893_456_000_000),
        Block(Subject.USERNAME, "u"),
    ]


@pytest.mark.parametrize(
    ("row", "said"),
    [
        ("name,x", "by: write one of client-id, username, address"),
        ("address,x", "'x' is not an IP address"),
        ("username,u,maybe", "pattern: write true or false"),
        ("username,u,,,soon", "'soon' is not a valid time"),
        ("username,", "the value is empty"),
    ],
)
def test_import_is_all_or_nothing(sluicemq: Command, row: str, said: str) -> None:
    path = sluicemq.file("b.csv", "by,value,pattern,reason,expires_at", "username,first", row)
    error = sluicemq.fails("blocked", "import", path, status=2)
    assert f"line 3: {said}" in error
    assert stored(sluicemq, BlockedClients) == []


def test_a_range_is_removed_in_any_spelling(sluicemq: Command) -> None:
    sluicemq.works("blocked add 10.0.0.0/8 --by address")
    assert stored(sluicemq, BlockedClients) == [Block(Subject.ADDRESS, "10.0.0.0/8")]
    sluicemq.works("blocked remove 10.0.0.0/255.0.0.0 --by address")
    assert stored(sluicemq, BlockedClients) == []


def test_an_address_is_not_silently_taken_for_a_client_id(sluicemq: Command) -> None:
    error = sluicemq.fails("blocked import", sluicemq.file("b.csv", "Value", "10.1.2.3"), status=2)
    assert "line 2: '10.1.2.3' looks like an address" in error
    assert stored(sluicemq, BlockedClients) == []
    named = sluicemq.file("b.csv", "By,Value", "client-id,10.1.2.3")
    assert "looks like an address" in sluicemq.works("blocked import", named).out
    assert "looks like an address" in sluicemq.works("blocked add 10.1.2.3 --by client-id").err


@pytest.mark.parametrize("lines", [("Value", "a"), ("By,Value", "client-id,a")])
def test_code_fences_are_skipped(sluicemq: Command, lines: tuple[str, str]) -> None:
    sluicemq.works("blocked import", sluicemq.file("b.csv", "```csv", *lines, "```"))
    assert stored(sluicemq, BlockedClients) == [Block(Subject.CLIENT_ID, "a")]


def test_unauthorized(sluicemq: Command, database) -> None:
    now = int(time.time() * 1000)
    UnauthorizedClients(database).record(
        [
            Unauthorized(f"c{number}\x1b[31m", "192.0.2.7", "[b]u[/b]", "the password is wrong", now)
            for number in (1, 2, 3)
        ]
    )
    listed = sluicemq.works("unauthorized", "list").out
    for text in (r"c1\x1b[31m", "192.0.2.7", "[b]u[/b]", "the password is wrong"):
        assert text in listed
    assert "\x1b" not in listed
    assert sluicemq.works("unauthorized", "list", "--limit", "1").out.count("192.0.2.7") == 1
    sluicemq.works("unauthorized", "remove", "c1\x1b[31m")
    assert "is not on the list" in sluicemq.fails("unauthorized", "remove", "c1", status=1)
    assert sluicemq.works("unauthorized", "clear").err == "Removed 2 from the list\n"
