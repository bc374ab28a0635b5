"""Users whom a proxy's signed token identifies."""

import json
import time

import jwt
import pytest

from admin.api.caller import CSRF_HEADER
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.identity.roles import UserRole
from sluicemq.identity.single_sign_on import configured_single_sign_on

pytestmark = pytest.mark.integration

SECRET = "s" * 32
SETTINGS = {"SECRET": SECRET, "ISSUER": "https://login.example/", "AUDIENCE": "sluicemq"}
LAMP = {"kind": "x509", "name": "lamp", "common_name": "lamp"}


def token(secret=SECRET, algorithm="HS256", **changed):
    claims = {
        "iss": SETTINGS["ISSUER"],
        "aud": "sluicemq",
        "exp": time.time() + 600,
        "email": "ann@example.com",
    }
    claims |= {"role": "operator", **changed}
    present = {name: value for name, value in claims.items() if value is not None}
    if algorithm == "none":
        parts = [json.dumps(part).encode() for part in ({"alg": "none"}, present)]
        return b".".join([*map(jwt.utils.base64url_encode, parts), b""]).decode()
    return jwt.encode(present, jwt.Key.load(secret, algorithm))


def bearer(**changed):
    return {"Authorization": f"Bearer {token(**changed)}"}


@pytest.fixture
def configure(services, monkeypatch):
    def configure(**changed):
        for name, value in (SETTINGS | changed).items():
            monkeypatch.setenv(f"SLUICEMQ_SSO_{name}", value)
        services.single_sign_on = configured_single_sign_on()

    return configure


def test_it_is_off_by_default_and_needs_an_audience(nobody, configure):
    assert configured_single_sign_on() is None
    assert nobody.get("/session", headers=bearer()).status_code == 401
    with pytest.raises(ConfigurationError, match="issuer and the audience"):
        configure(AUDIENCE="")


def test_the_claim_gives_the_role_and_the_audit_trail_names_the_user(nobody, admin, configure):
    configure()
    assert nobody.post("/credentials", json=LAMP, headers=bearer(role="viewer")).status_code == 403
    assert (
        nobody.post("/credentials", json=LAMP, headers=bearer(role=["viewer", "operator"])).status_code == 201
    )
    assert admin.get("/audit").json()["items"][0]["user"] == "sso:ann@example.com"


@pytest.mark.parametrize(
    ("changed", "status"),
    [
        ({"secret": "o" * 32}, 401),
        ({"secret": None, "algorithm": "none"}, 401),
        ({"iss": "https://other.example/"}, 401),
        ({"aud": "another application"}, 401),
        ({"aud": None}, 401),
        ({"exp": 1}, 401),
        ({"exp": None}, 401),
        ({"email": None}, 401),
        ({"email_verified": False}, 401),
        ({"role": "guest"}, 403),
        ({"role": None}, 403),
    ],
)
def test_any_other_token_is_rejected(nobody, configure, changed, status):
    configure()
    assert nobody.get("/session", headers=bearer(**changed)).status_code == status


def test_another_header_and_nested_groups(nobody, configure):
    configure(HEADER="X-Assertion", ROLE_CLAIM="realm.groups", ROLES='{"platform": "administrator"}')

    def session(value):
        return nobody.get("/session", headers={"X-Assertion": value, "X-Forwarded-User": "ann"})

    assert session(token(realm={"groups": ["x", "platform"]})).json()["role"] == "administrator"
    assert session(token(realm={"groups": ["administrator"]})).status_code == 403
    assert session("ann@example.com").status_code == 401


def test_another_site_cannot_use_the_token_that_the_proxy_adds(nobody, configure):
    configure()
    browser = bearer() | {"Origin": "https://evil.example"}
    assert "CSRF" in nobody.post("/credentials", json=LAMP, headers=browser).json()["detail"]
    browser[CSRF_HEADER] = nobody.get("/session", headers=browser).json()["csrf_token"]
    assert nobody.post("/credentials", json=LAMP, headers=browser).status_code == 201


def test_passwords_and_api_tokens_go_first_and_stay_with_stored_users(nobody, log_in, configure):
    configure()
    viewer = log_in(UserRole.VIEWER)
    assert viewer.get("/session", headers=bearer()).json()["user"] == "viewer"
    made = viewer.post("/tokens", json={"name": "ci"}).json()["token"]
    assert nobody.get("/session", headers={"Authorization": f"Bearer {made}"}).json()["user"] == "viewer"
    assert nobody.post("/tokens", json={"name": "ci"}, headers=bearer()).status_code == 403
