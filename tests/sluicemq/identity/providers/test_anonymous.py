"""Clients without a user name get the rules before an ACL file's first user, once that is enabled."""

from dataclasses import replace

import pytest

from sluicemq.identity.answers import Failure
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.credentials import ANONYMOUS, BasicCredentials
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.imports.mosquitto.migration import import_mosquitto
from sluicemq.identity.rules import Permissions
from sluicemq.identity.settings import settings_of
from sluicemq.identity.stored_credentials import StoredCredentials

ACL = "topic read $SYS/#\n\nuser hub\ntopic readwrite home/#\n"
NOBODY = ConnectAttempt("c")


async def answer(repository, providers, attempt):
    chain = settings_of(providers, {}, with_environment=False).chain(repository)
    try:
        return await chain.authenticate(attempt)
    finally:
        await chain.close()


async def test_only_anonymous_clients_are_accepted_and_only_if_enabled(repository):
    report = import_mosquitto(repository, "", ACL)
    assert any("basic,anonymous" in warning for warning in report.warnings)
    assert isinstance(await answer(repository, ["basic"], NOBODY), Failure)
    for other in (replace(NOBODY, username=ANONYMOUS), replace(NOBODY, password=b"x")):
        assert isinstance(await answer(repository, ["basic", "anonymous"], other), Failure)
    success = await answer(repository, ["basic", "anonymous"], NOBODY)
    permissions = Permissions(success.rules, "c", success.username)
    assert list(filter(permissions.may_receive, ["$SYS/a", "home/a"])) == ["$SYS/a"]
    assert permissions.publish("home/a") is None
    assert success.credentials_id == repository.get(ANONYMOUS).id


async def test_without_its_credentials_it_accepts_nobody(repository):
    assert isinstance(await answer(repository, ["anonymous"], NOBODY), Failure)
    repository.add(BasicCredentials(name=ANONYMOUS, username="somebody", password_hash="x"))
    assert isinstance(await answer(repository, ["anonymous"], NOBODY), Failure)


def test_its_credentials_take_no_password(database):
    with pytest.raises(InvalidError, match="give it none"):
        StoredCredentials(database).add(BasicCredentials(name=ANONYMOUS, password_hash="x"))
