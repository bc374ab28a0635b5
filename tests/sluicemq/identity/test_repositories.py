"""The repositories, on each kind of database."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import (
    BasicCredentials,
    Credentials,
    ScramCredentials,
    ScramVerifier,
    X509Credentials,
)
from sluicemq.identity.database import Database, Group
from sluicemq.identity.errors import (
    EntryExistsError,
    EntryNotFoundError,
    InvalidError,
    LastAdministratorError,
)
from sluicemq.identity.logins import Login, Logins
from sluicemq.identity.roles import UserRole
from sluicemq.identity.shared_subscriptions import SharedSubscription, SharedSubscriptions
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.unauthorized import LONGEST, TTL_SECONDS, Unauthorized, UnauthorizedClients
from sluicemq.identity.users import Users
from tests.sluicemq.clock import Clock

pytestmark = pytest.mark.integration

HASH = "$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHQ$abc"
VERIFIERS = {"SCRAM-SHA-256": ScramVerifier(4096, b"salt\0", b"stored", b"server")}
ALL_KINDS: list[Credentials] = [
    BasicCredentials(name="basic", client_id="c/é\n#+", username="u", password_hash=HASH),
    BasicCredentials(name="open", username="u"),
    X509Credentials(name="exact", common_name="device", client_type=ClientType.APPLICATION),
    X509Credentials(name="pattern", common_name="dev.*", is_pattern=True, rules=Rules((), None)),
    ScramCredentials(
        name="scram", username="u", verifiers=VERIFIERS, rules=Rules(None, ("a/${username}/é",))
    ),
]


@pytest.fixture
def credentials(both: Database) -> StoredCredentials:
    return StoredCredentials(both)


def test_similar_names_are_distinct(both: Database, credentials: StoredCredentials) -> None:
    names = ["a", "A", "a ", "ä", "😀", "😁"]
    for name in names:
        credentials.add(BasicCredentials(name=name, client_id=name))
    for name in names:
        assert credentials.get(name).client_id == name
        assert [found.name for found in credentials.basic(name, None)] == [name]
    users = Users(both)
    users.add("ann", "password")
    assert users.authenticate("ANN", "password") is users.authenticate("ann ", "password") is None


class TestCredentials:
    @pytest.mark.parametrize("given", ALL_KINDS, ids=lambda kind: kind.name)
    def test_each_kind_round_trips(self, credentials: StoredCredentials, given: Credentials) -> None:
        stored = credentials.add(given)
        assert replace(stored, id=None, revision=0) == given
        assert stored.id is not None
        assert credentials.get(given.name) == stored
        assert credentials.list() == [stored]
        assert credentials.by_ids([stored.id, stored.id + 1]) == {stored.id: stored}

    def test_the_most_specific_first(self, credentials: StoredCredentials) -> None:
        for name, client_id, username in (
            ("u", None, "u"),
            ("c", "c", None),
            ("both", "c", "u"),
            ("other", "c", "x"),
        ):
            credentials.add(
                BasicCredentials(name=name, client_id=client_id, username=username, password_hash=HASH)
            )
        credentials.add(ScramCredentials(name="scram", username="u", verifiers=VERIFIERS))

        def found(client_id: str, username: str | None) -> list[str]:
            return [found.name for found in credentials.basic(client_id, username)]

        assert found("c", "u") == ["both", "c", "u"]
        assert found("c", None) == ["c"]
        assert found("d", "u") == ["u"]
        assert found("", "u") == ["u"]
        assert found("c", "") == ["c"]
        assert found("d", "d") == []
        assert found("", None) == []

    def test_x509_and_scram(self, credentials: StoredCredentials) -> None:
        for kind in ALL_KINDS:
            credentials.add(kind)
        credentials.add(X509Credentials(name="another", common_name="dev.*"))
        assert [found.name for found in credentials.x509()] == ["another", "exact", "pattern"]
        found = credentials.scram("u")
        assert found is not None
        assert found.verifiers == VERIFIERS
        assert credentials.scram("v") is None

    def test_duplicate_names_and_clients_are_rejected(self, credentials: StoredCredentials) -> None:
        credentials.add(BasicCredentials(name="a", client_id="c", password_hash=HASH))
        revision = credentials.revision()
        for again in (
            BasicCredentials(name="a", client_id="d", password_hash=HASH),
            BasicCredentials(name="b", client_id="c", password_hash=HASH),
        ):
            with pytest.raises(EntryExistsError) as caught:
                credentials.add(again)
            assert "argon2" not in str(caught.value)
        assert credentials.revision() == revision
        credentials.add(BasicCredentials(name="b", username="c", password_hash=HASH))
        credentials.add(BasicCredentials(name="d", client_id="c", username="c", password_hash=HASH))

    def test_each_change_raises_the_revision(self, credentials: StoredCredentials) -> None:
        seen = [credentials.revision()]
        first = credentials.add(BasicCredentials(name="a", client_id="c", password_hash=HASH))
        seen.append(credentials.revision())
        changed = credentials.change_rules({"a": lambda rules: Rules(("x",), rules.subscribe)})["a"]
        seen.append(credentials.revision())
        credentials.save("a", lambda _: BasicCredentials(name="a", client_id="d"))
        seen.append(credentials.revision())
        credentials.remove("a")
        seen.append(credentials.revision())
        assert seen == sorted(set(seen))
        assert (first.revision, changed.revision) == (seen[1], seen[2])
        assert changed.rules == Rules(("x",), None)

    def test_a_failed_change_keeps_the_revision(self, credentials: StoredCredentials) -> None:
        credentials.add(X509Credentials(name="x", common_name="cn"))
        revision = credentials.revision()
        with pytest.raises(EntryNotFoundError):
            credentials.remove("nobody")
        with pytest.raises(EntryNotFoundError):
            credentials.get("nobody")
        with pytest.raises(EntryNotFoundError):
            credentials.change_rules({"x": lambda _: Rules(()), "nobody": lambda rules: rules})
        with pytest.raises(InvalidError):
            credentials.change_rules({"x": lambda _: Rules(("(",))})
        with pytest.raises(InvalidError, match="no password"):
            credentials.save("z", lambda _: BasicCredentials(name="z", client_id="z"))
        assert credentials.revision() == revision
        assert [found.name for found in credentials.list()] == ["x"]
        assert credentials.get("x").rules == Rules()

    def test_ids_are_never_reused(self, credentials: StoredCredentials) -> None:
        first = credentials.add(X509Credentials(name="x", common_name="cn"))
        credentials.remove("x")
        second = credentials.add(X509Credentials(name="x", common_name="cn"))
        assert second.id != first.id
        assert credentials.by_ids([first.id or 0]) == {}

    def test_concurrent_writers(self, both: Database, credentials: StoredCredentials) -> None:
        def write(writer: int) -> None:
            for number in range(5):
                credentials.add(X509Credentials(name=f"{writer}.{number}", common_name=f"{writer}.{number}"))

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(write, range(4)))
        assert sorted(found.revision for found in credentials.list()) == list(range(1, 21))
        assert both.revisions()[Group.CREDENTIALS] == 20

    def test_a_long_client_id(self, credentials: StoredCredentials) -> None:
        credentials.add(BasicCredentials(name="long", client_id="ü" * 30_000, password_hash=HASH))
        assert credentials.basic("ü" * 30_000, None)[0].name == "long"


class TestUsers:
    def test_there_is_no_default_user(self, both: Database) -> None:
        users = Users(both)
        assert users.count() == 0
        assert users.list() == []
        for password in ("", "admin", "sysadmin", "public"):
            assert users.authenticate("admin", password) is None

    def test_lifecycle(self, both: Database, clock: Clock) -> None:
        users = Users(both)
        revision = both.revisions()[Group.USERS]
        user = users.add("ann", "first-pässword")
        assert user.created_at_ms == clock.now * 1000
        assert users.list() == [user]
        assert users.count() == 1
        assert users.authenticate("ann", "first-pässword") == user
        assert users.authenticate("ann", "first-password") is None
        assert users.authenticate("bob", "first-pässword") is None
        users.set_password("ann", "second-password")
        assert users.authenticate("ann", "first-pässword") is None
        assert users.authenticate("ann", "second-password") == user
        users.remove("ann", even_last=True)
        assert users.authenticate("ann", "second-password") is None
        assert both.revisions()[Group.USERS] == revision + 3

    def test_invalid_input_is_rejected(self, both: Database) -> None:
        users = Users(both)
        users.add("ann", "password-1")
        with pytest.raises(EntryExistsError, match="users password"):
            users.add("ann", "password-2")
        with pytest.raises(InvalidError, match="at least 8") as caught:
            users.add("bob", "hunter2")
        assert "hunter2" not in str(caught.value)
        with pytest.raises(InvalidError):
            users.add("", "password-1")
        with pytest.raises(EntryNotFoundError):
            users.set_password("bob", "password-1")
        with pytest.raises(EntryNotFoundError):
            users.remove("bob")
        with pytest.raises(EntryNotFoundError):
            users.set_role("bob", UserRole.VIEWER)

    def test_the_last_administrator_is_protected(self, both: Database) -> None:
        users = Users(both)
        with pytest.raises(LastAdministratorError):
            users.add("eve", "password-1", UserRole.VIEWER)
        users.add("ann", "password-1")
        users.add("bob", "password-1", UserRole.OPERATOR)
        with pytest.raises(LastAdministratorError):
            users.remove("ann")
        with pytest.raises(LastAdministratorError):
            users.set_role("ann", UserRole.OPERATOR)
        users.set_role("bob", UserRole.ADMINISTRATOR)
        users.remove("ann")
        assert [(user.name, user.role) for user in users.list()] == [("bob", UserRole.ADMINISTRATOR)]


class TestLogins:
    def test_from_login_to_logout(self, both: Database, clock: Clock) -> None:
        Users(both).add("ann", "password-1")
        logins = Logins(both)
        token, other = logins.open("ann", 60), logins.open("ann", 60)
        login = logins.find(token)
        assert login == Login(
            "ann", UserRole.ADMINISTRATOR, None, int(clock.now * 1000), int(clock.now * 1000) + 60_000
        )
        assert logins.list_tokens() == []
        logins.close(token)
        assert logins.find(token) is None
        assert logins.find(other) is not None
        clock.now += 60
        assert logins.find(other) is None
        for nobody in ("", "x", "\ud800"):
            assert logins.find(nobody) is None
        with pytest.raises(EntryNotFoundError):
            logins.open("bob", 60)

    def test_logins_follow_user_changes_and_removal(self, both: Database) -> None:
        users, logins = Users(both), Logins(both)
        users.add("ann", "password-1")
        users.add("bob", "password-1", UserRole.OPERATOR)
        token = logins.open("bob", 60)
        users.set_role("bob", UserRole.VIEWER)
        assert (found := logins.find(token)) is not None
        assert found.role is UserRole.VIEWER
        users.set_password("bob", "password-2")
        assert logins.find(token) is None
        token = logins.open("bob", 60, "script")
        users.remove("bob")
        assert logins.find(token) is None

    def test_tokens_have_names(self, both: Database) -> None:
        users, logins = Users(both), Logins(both)
        users.add("ann", "password-1")
        users.add("bob", "password-1")
        logins.open("ann", 60)
        logins.open("ann", 60, "script")
        logins.open("bob", 60, "script")
        with pytest.raises(EntryExistsError):
            logins.open("ann", 60, "script")
        assert [(token.user, token.name) for token in logins.list_tokens()] == [
            ("ann", "script"),
            ("bob", "script"),
        ]
        assert [token.user for token in logins.list_tokens("bob")] == ["bob"]
        logins.remove_token("ann", "script")
        with pytest.raises(EntryNotFoundError):
            logins.remove_token("ann", "script")
        assert [token.user for token in logins.list_tokens()] == ["bob"]


class TestSharedSubscriptions:
    def test_lifecycle(self, both: Database) -> None:
        shared = SharedSubscriptions(both)
        shared.put(SharedSubscription("a/+/#", 4), SharedSubscription("$data/é", 1))
        shared.put(SharedSubscription("a/+/#", 6))
        for filter, partitions in (("$share/g/a", 1), ("$queue/a", 1), ("a/#/b", 1), ("", 1), ("a", 0)):
            with pytest.raises(InvalidError):
                shared.put(SharedSubscription("good", 1), SharedSubscription(filter, partitions))
        assert shared.list() == [SharedSubscription("$data/é", 1), SharedSubscription("a/+/#", 6)]
        shared.remove("a/+/#")
        with pytest.raises(EntryNotFoundError):
            shared.remove("a/+/#")
        assert both.revisions()[Group.SHARED_SUBSCRIPTIONS] == 3


class TestBlocked:
    def test_lifecycle(self, both: Database, clock: Clock) -> None:
        blocked = BlockedClients(both)
        now = int(clock.now * 1000)
        by_id = Block(Subject.CLIENT_ID, "bad", reason="noise")
        by_pattern = Block(Subject.ADDRESS, r"10\..*", is_pattern=True, expires_at_ms=now + 1000)
        blocked.put([by_id, by_pattern, Block(Subject.ADDRESS, "::ffff:192.0.2.7")])
        by_address = Block(Subject.ADDRESS, "192.0.2.7")
        assert blocked.list() == [by_pattern, by_address, by_id]
        blocked.put([replace(by_id, reason="more noise")])
        assert blocked.list()[2].reason == "more noise"
        assert both.revisions()[Group.BLOCKED] == 2
        clock.now += 2
        assert blocked.drop_expired() == 1
        assert blocked.drop_expired() == 0
        blocked.remove(Block(Subject.ADDRESS, "::ffff:192.0.2.7"))
        assert blocked.list() == [replace(by_id, reason="more noise")]
        with pytest.raises(EntryNotFoundError):
            blocked.remove(by_address)
        with pytest.raises(InvalidError, match="not an IP address"):
            blocked.put([by_address, Block(Subject.ADDRESS, "example.org")])
        assert len(blocked.list()) == 1


class TestUnauthorized:
    def test_one_entry_per_client(self, both: Database, clock: Clock) -> None:
        listed = UnauthorizedClients(both)
        now = int(clock.now * 1000)
        first = Unauthorized("c", "192.0.2.7", "u", "wrong password", now)
        listed.record([first, Unauthorized("d", "192.0.2.8", None, "unknown", now + 1)])
        listed.record([replace(first, address="192.0.2.9", username=None, at_ms=now + 2)])
        assert listed.list() == [
            Unauthorized("c", "192.0.2.9", None, "wrong password", now + 2, attempts=2),
            Unauthorized("d", "192.0.2.8", None, "unknown", now + 1),
        ]
        assert listed.list(limit=1)[0].client_id == "c"
        assert listed.remove("c")
        assert not listed.remove("c")
        assert listed.clear() == 1

    def test_size_is_bounded(self, both: Database, clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr("sluicemq.identity.unauthorized.LIMIT", 5)
        listed = UnauthorizedClients(both)
        for number in range(20):
            listed.record([Unauthorized(f"{number}", "a", None, "r", int(clock.now * 1000) + number)])
        assert [block.client_id for block in listed.list()] == ["19", "18", "17", "16", "15"]
        clock.now += TTL_SECONDS + 1
        assert listed.list() == []
        listed.record([Unauthorized("new", "a", None, "r", int(clock.now * 1000))])
        assert listed.clear() == 1

    def test_long_values_are_truncated(self, both: Database, clock: Clock) -> None:
        listed = UnauthorizedClients(both)
        now = int(clock.now * 1000)
        listed.record([Unauthorized("x" * 60_000 + end, "a\0", "\ud800", "r" * 999, now) for end in "ab"])
        lines = listed.list()
        assert len(lines) == 2
        assert {len(line.client_id) for line in lines} == {LONGEST}
        assert (lines[0].address, lines[0].username, len(lines[0].reason)) == ("a�", "?", LONGEST)

    def test_concurrent_attempts_are_all_counted(self, both: Database, clock: Clock) -> None:
        listed = UnauthorizedClients(both)
        now = int(clock.now * 1000)

        def record(names: str) -> None:
            for _ in range(5):
                listed.record(Unauthorized(name, "a", None, "r", now) for name in names)

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(record, ("abcde", "edcba", "cabde")))
        assert [block.attempts for block in listed.list()] == [15] * 5
