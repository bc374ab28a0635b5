"""The API for authentication providers."""

from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from admin.api.services import Services
from sluicemq.contracts.state_record import Authentication
from tests.admin.cluster.fakes import GATEWAY, FakeParts

SECRET = "s" * 40


@pytest.mark.integration
def test_provider_lifecycle(admin: TestClient, services: Services) -> None:
    shown = admin.get("/authentication").json()
    assert (shown["providers"], shown["nodes"]) == (None, [])
    assert [provider["name"] for provider in shown["available"]] == [
        "basic",
        "x509",
        "jwt",
        "http",
        "scram",
        "anonymous",
    ]
    given = {"secret": SECRET, "issuer": "https://a", "claims": {"sub": "${username}"}}
    made = admin.put("/authentication/providers/jwt", json={"settings": given})
    assert made.status_code == 200, made.text
    assert SECRET not in made.text
    assert (made.json()["settings"], made.json()["secrets"]) == (
        {"issuer": "https://a", "claims": {"sub": "${username}"}}, {"secret": True},
    )  # fmt: skip
    ordered = admin.put("/authentication/order", json={"providers": ["jwt", "basic"]}).json()
    assert ordered["providers"] == ["jwt", "basic"]
    assert {provider["name"]: provider["position"] for provider in ordered["available"] if provider["is_enabled"]} == {
        "jwt": 0, "basic": 1,
    }  # fmt: skip
    assert services.providers.choices().of("jwt")["secret"] == SECRET
    kept = admin.put("/authentication/providers/jwt", json={"settings": {}}).json()
    assert (kept["settings"], kept["secrets"]) == ({}, {"secret": True})
    assert admin.get("/authentication/providers/jwt").json() == kept
    assert admin.delete("/authentication/providers/jwt").status_code == 422
    assert admin.delete("/authentication/order").status_code == 204
    assert admin.delete("/authentication/providers/jwt").status_code == 204
    assert admin.delete("/authentication/providers/jwt").status_code == 404


def test_settings_schema(admin: TestClient) -> None:
    schema = admin.get("/authentication/providers/jwt").json()["settings_schema"]["properties"]
    assert schema["secret"]["x-secret"]
    assert schema["leeway"]["default"] == 0
    assert "iss" in schema["issuer"]["description"]
    assert "secret_file" not in schema
    assert not admin.get("/authentication/providers/http").json()["needs_database"]
    assert admin.get("/authentication/providers/basic").json()["needs_database"]


def test_invalid_settings_are_not_stored(admin: TestClient, services: Services) -> None:
    for given, says in (
        ({"secret": "hush"}, "too short"),
        ({"jwks_url": "http://far.example"}, "TLS"),
        ({"secret": SECRET, "secret_file": "/x"}, "SLUICEMQ_AUTH_JWT_SECRET_FILE"),
        ({"nonsense": 1}, "no setting 'nonsense'"),
    ):
        answer = admin.put("/authentication/providers/jwt", json={"settings": given})
        assert answer.status_code == 422
        assert says in answer.json()["detail"]
        assert "hush" not in answer.text
    assert admin.put("/authentication/providers/ldap", json={"settings": {}}).status_code == 404
    assert admin.get("/authentication/providers/ldap").status_code == 404
    assert admin.put("/authentication/order", json={"providers": ["jwt"]}).status_code == 422
    assert admin.put("/authentication/order", json={"providers": ["ldap"]}).status_code == 422
    assert services.providers.choices().order is None


def test_disabling_all_providers_needs_confirmation(admin: TestClient) -> None:
    refused = admin.put("/authentication/order", json={"providers": []})
    assert refused.status_code == 422
    assert "let_everybody_in" in refused.json()["detail"]
    meant = admin.put("/authentication/order", json={"providers": [], "let_everybody_in": True})
    assert meant.json()["providers"] == []


def test_active_providers_are_listed_per_gateway(admin: TestClient, fakes: FakeParts) -> None:
    fakes.states.say(
        replace(GATEWAY, authentication=Authentication(("basic",), "environment")),
        fakes.other("gw2", authentication=Authentication(("basic",), "database", "it cannot be")),
        fakes.other("gw3", is_stopped=True),
    )
    assert admin.get("/authentication").json()["nodes"] == [
        {"node": "gw1", "providers": ["basic"], "source": "environment", "error": None},
        {"node": "gw2", "providers": ["basic"], "source": "database", "error": "it cannot be"},
    ]
    fakes.states.is_read = False
    assert admin.get("/authentication").json()["nodes"] == []
