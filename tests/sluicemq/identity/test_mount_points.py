"""Mount points and client id prefixes of stored credentials, of CSV files and of tokens."""

import jwt
import pytest

from sluicemq.identity.answers import Failure
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.imports.credentials_export import export_credentials
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.mount_points import MountPoints
from sluicemq.identity.providers.jwt_settings import JwtSettings
from sluicemq.identity.stored_credentials import StoredCredentials

SECRET = "s" * 32


def fleet(name, mount_point, **fields):
    return BasicCredentials(name=name, username=name, mount_point=mount_point, **fields)


def test_no_way_of_storing_puts_one_inside_another_or_beside_its_twin(both):
    stored = StoredCredentials(both)
    for credentials in (
        fleet("a", "eu/acme"),
        fleet("b", "eu/acme"),
        fleet("c", "eu/acme2"),
        fleet("d", "eu2"),
    ):
        stored.add(credentials)
    before = stored.list()
    for nested in "eu", "eu/acme/plant", "eu/Acme":
        for change, *arguments in (
            (stored.add, fleet("new", nested)),
            (stored.confine, "d", nested, None),
            (stored.save, "d", lambda _, nested=nested: fleet("d", nested, password_hash="x")),
            (stored.put_if_unchanged, [fleet("new", nested)], {}),
            (import_credentials, stored, f"Name,Username,Password,Mount point\nnew,new,pw,{nested}"),
        ):
            with pytest.raises(InvalidError, match=r"lies inside|only in case"):
                change(*arguments)
    assert stored.list() == before
    assert stored.mount_points() == ["eu/acme", "eu/acme2", "eu2"]


def test_a_file_keeps_them_and_names_what_widens(database):
    stored = StoredCredentials(database)
    stored.add(fleet("a", "acme", client_id_prefix="x-"))
    for text in export_credentials(stored.list()), "Name,Enabled\na,yes", "Name,Mount point\na,acme/":
        assert not list(import_credentials(stored, text).widened)
        assert (stored.get("a").mount_point, stored.get("a").client_id_prefix) == ("acme", "x-")
    [widened] = import_credentials(stored, "Name,Client ID prefix\na,").widened
    assert "no longer requires the client id prefix" in widened


def test_a_stated_mount_point_cannot_overlap_any_other():
    stored = MountPoints(["eu/acme", "globex"])
    for name in "eu/acme", "globex", "initech":
        stored.check_stated(name)
    for name in "eu", "globex/x", "us/acme", "Globex":
        with pytest.raises(InvalidError, match=r"inside|only in case"):
            stored.check_stated(name)


@pytest.mark.parametrize(
    ("claims", "expected"),
    [
        ({"mount_point": "acme/"}, ("acme", False)),
        ({"mount_point": "acme", "all_tenants": False}, ("acme", False)),
        ({"all_tenants": True}, ("", True)),
        ({"mount_point": None}, ("", False)),
        ({"mount_point": ""}, None),
        ({"mount_point": ["a"]}, None),
        ({"all_tenants": "false"}, None),
        ({"mount_point": "acme", "all_tenants": True}, None),
    ],
)
async def test_a_token_gives_one_or_fails_closed(claims, expected):
    provider = JwtSettings.from_values({"secret": SECRET}).provider()
    token = jwt.encode({"exp": 4_000_000_000, **claims}, jwt.Key.load(SECRET, "HS256"))
    answer = await provider.authenticate(ConnectAttempt("c", None, token.encode()))
    assert (None if isinstance(answer, Failure) else (answer.mount_point, answer.all_tenants)) == expected
