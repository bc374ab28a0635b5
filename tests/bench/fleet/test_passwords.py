"""The fleet's cheaply made credentials spare the broker no check."""

from unittest.mock import Mock

import pytest

from bench.fleet.passwords import hashes_of, password_of
from sluicemq.identity import basic
from sluicemq.identity.answers import Failure, Success
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.passwords import check_hash


@pytest.mark.parametrize("algorithm", ["bcrypt", "pbkdf2"])
def test_each_device_needs_a_check_of_its_own(algorithm, monkeypatch):
    hashes = hashes_of(["fleet-0", "fleet-1", "fleet-2"], algorithm)
    stored = {user: BasicCredentials(name=user, username=user, password_hash=hashes[user]) for user in hashes}
    provider = basic.BasicProvider(Mock(basic=lambda _, user: [stored[user]]))
    monkeypatch.setattr(basic, "is_password", check := Mock(wraps=basic.is_password))
    for user, hashed in hashes.items():
        check_hash(hashed)
        assert isinstance(provider.authenticate(user, user, password_of(user).encode()), Success)
    assert check.call_count == len(hashes)
    assert isinstance(provider.authenticate("fleet-0", "fleet-0", b"wrong"), Failure)
