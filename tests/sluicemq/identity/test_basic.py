"""The basic provider: credential matching, hashing cost and caching."""

import logging

import pytest

from sluicemq.identity import basic as basic_module
from sluicemq.identity.answers import ClientType, Failure, Rules, Skipped, Success
from sluicemq.identity.basic import BasicProvider
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import Database
from sluicemq.identity.passwords import hash_password, is_password, verify_dummy_hash
from sluicemq.identity.settings import BasicSettings
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.verified_passwords import VerifiedPasswords
from tests.sluicemq.clock import Clock
from tests.sluicemq.identity.hashing import cheap_hashes


class Checks:
    """Counts Argon2 checks without changing them."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.count = 0
        self.spent = 0
        monkeypatch.setattr(basic_module, "is_password", self.is_password)

        def spent(password: bytes) -> None:
            self.spent += 1
            verify_dummy_hash(password)

        monkeypatch.setattr(basic_module, "verify_dummy_hash", spent)

    def is_password(self, password: bytes, password_hash: str) -> bool:
        self.count += 1
        return is_password(password, password_hash)


@pytest.fixture
def checks(monkeypatch: pytest.MonkeyPatch) -> Checks:
    return Checks(monkeypatch)


@pytest.fixture
@cheap_hashes()
def stored(database: Database) -> StoredCredentials:
    """Three sets of credentials that a client may fall under."""
    stored = StoredCredentials(database)
    for name, client_id, username in (("by-id", "c", None), ("by-user", None, "u"), ("by-both", "c", "u")):
        stored.add(
            BasicCredentials(
                name=name,
                client_id=client_id,
                username=username,
                client_type=ClientType.APPLICATION if name == "by-both" else ClientType.DEVICE,
                rules=Rules((name,), ()),
                password_hash=hash_password(name.encode()),
            )
        )
    return stored


def who(provider: BasicProvider, client_id: str, username: str | None, password: bytes | None) -> str:
    """A short form of the result."""
    answer = provider.authenticate(client_id, username, password)
    return answer.who if isinstance(answer, Success) else type(answer).__name__


def test_success(stored: StoredCredentials) -> None:
    answer = BasicProvider(stored).authenticate("c", "u", b"by-both")
    assert answer == Success(
        ClientType.APPLICATION, Rules(("by-both",), ()), "basic:by-both", stored.get("by-both").id
    )


@pytest.mark.integration
@pytest.mark.parametrize(
    ("client_id", "username", "password", "expected"),
    [
        ("c", "u", b"by-both", "basic:by-both"),
        ("c", "u", b"by-id", "basic:by-id"),
        ("c", "u", b"by-user", "basic:by-user"),
        ("c", None, b"by-id", "basic:by-id"),
        ("c", "x", b"by-id", "basic:by-id"),
        ("x", "u", b"by-user", "basic:by-user"),
        ("", "u", b"by-user", "basic:by-user"),
        ("c", None, b"by-both", "Failure"),
        ("c", "x", b"by-user", "Failure"),
        ("c", "u", b"", "Failure"),
        ("c", "u", None, "Failure"),
        ("c", "u", b"\xff\x00", "Failure"),
        ("C", "U", b"by-both", "Skipped"),
        ("x", "y", b"by-both", "Skipped"),
        ("", None, None, "Skipped"),
        ("u", "c", b"by-both", "Skipped"),
    ],
)
def test_credential_matching(
    stored: StoredCredentials, client_id: str, username: str | None, password: bytes | None, expected: str
) -> None:
    assert who(BasicProvider(stored), client_id, username, password) == expected


def test_credentials_without_password(stored: StoredCredentials) -> None:
    stored.add(BasicCredentials(name="open", username="guest"))
    provider = BasicProvider(stored)
    assert who(provider, "x", "guest", None) == "basic:open"
    assert who(provider, "x", "guest", b"whatever") == "basic:open"


def test_a_verified_password_is_cached(stored: StoredCredentials, checks: Checks) -> None:
    provider = BasicProvider(stored)
    for _ in range(3):
        assert who(provider, "c", None, b"by-id") == "basic:by-id"
    assert checks.count == 1
    for _ in range(3):
        assert who(provider, "c", None, b"wrong") == "Failure"
    assert checks.count == 4


@pytest.mark.parametrize(("setting", "count"), [({}, 1), ({"cache_size": 0}, 3), ({"cache_seconds": 0}, 3)])
async def test_the_settings_limit_the_cache(stored, checks, setting, count):
    provider = BasicSettings(**setting).provider(stored)._provider
    assert {who(provider, "c", None, b"by-id") for _ in range(3)} == {"basic:by-id"}
    assert checks.count == count


def test_password_change_and_removal_apply_immediately(stored: StoredCredentials) -> None:
    provider = BasicProvider(stored)
    assert who(provider, "c", None, b"by-id") == "basic:by-id"
    stored.set_password("by-id", "another")
    assert who(provider, "c", None, b"by-id") == "Failure"
    assert who(provider, "c", None, b"another") == "basic:by-id"
    stored.remove("by-id")
    assert who(provider, "c", None, b"another") == "Skipped"


def test_rule_changes_apply_immediately(stored: StoredCredentials) -> None:
    provider = BasicProvider(stored)
    provider.authenticate("c", None, b"by-id")
    stored.change_rules({"by-id": lambda _: Rules(("new",), ())})
    answer = provider.authenticate("c", None, b"by-id")
    assert isinstance(answer, Success)
    assert answer.rules == Rules(("new",), ())


def test_a_cached_password_is_not_valid_for_another_client(stored: StoredCredentials) -> None:
    provider = BasicProvider(stored)
    assert who(provider, "c", None, b"by-id") == "basic:by-id"
    assert who(provider, "x", "u", b"by-id") == "Failure"


def test_an_unknown_client_costs_as_much_as_a_wrong_password(
    stored: StoredCredentials, checks: Checks
) -> None:
    assert who(BasicProvider(stored), "x", "y", b"p") == "Skipped"
    assert (checks.count, checks.spent) == (0, 1)
    assert who(BasicProvider(stored), "x", "y", None) == "Skipped"
    assert who(BasicProvider(stored, hide_unknown=False), "x", "y", b"p") == "Skipped"
    assert checks.spent == 1


def test_no_secret_is_shown(stored: StoredCredentials, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    provider = BasicProvider(stored)
    answers = [provider.authenticate("c", "u", password) for password in (b"by-both", b"s3cret", None)]
    shown = f"{answers} {stored.list()} {stored.basic('c', 'u')} {caplog.text}"
    assert "s3cret" not in shown
    assert "argon2id" not in shown
    assert answers[1:] == [Failure("the password is wrong"), Failure("no password was given")]
    assert isinstance(provider.authenticate("x", None, b"p"), Skipped)


class TestVerifiedPasswords:
    def test_entries_expire(self, clock: Clock) -> None:
        verified = VerifiedPasswords(ttl_seconds=10, clock=clock)
        assert not verified.knows("h", b"p")
        verified.add("h", b"p")
        clock.now += 9
        assert verified.knows("h", b"p")
        clock.now += 1
        assert not verified.knows("h", b"p")

    def test_hash_and_password_must_both_match(self) -> None:
        verified = VerifiedPasswords()
        verified.add("h", b"p")
        for password_hash, password in (("h", b"q"), ("g", b"p"), ("hp", b""), ("", b"hp")):
            assert not verified.knows(password_hash, password)

    def test_size_is_bounded(self) -> None:
        verified = VerifiedPasswords(limit=3)
        for number in range(9):
            verified.add("h", b"%d" % number)
        assert [number for number in range(9) if verified.knows("h", b"%d" % number)] == [6, 7, 8]

    def test_each_cache_has_its_own_secret(self) -> None:
        assert VerifiedPasswords()._key("h", b"p") != VerifiedPasswords()._key("h", b"p")
