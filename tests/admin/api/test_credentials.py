"""The API for credentials."""

from typing import Any

import pytest
from fastapi.testclient import TestClient

from admin.api.services import Services
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.passwords import is_password

pytestmark = pytest.mark.integration

SENSORS = {
    "kind": "basic", "name": "sensors", "username": "sensor", "password": "hunter2",
    "rules": {"publish": ["sensors/${clientid}/.*"], "subscribe": []},
}  # fmt: skip


def test_lifecycle(admin: TestClient, services: Services) -> None:
    made = admin.post("/credentials", json=SENSORS)
    assert made.status_code == 201
    assert "hunter2" not in made.text
    assert made.json()["has_password"]
    assert admin.get("/credentials/sensors").json() == made.json()
    assert admin.get("/credentials").json() == {"total": 1, "items": [made.json()]}
    stored = services.credentials.get("sensors")
    assert isinstance(stored, BasicCredentials)
    assert is_password(b"hunter2", stored.password_hash or "")

    changed = admin.put(
        "/credentials/sensors", json={**SENSORS, "password": None, "client_type": "APPLICATION"}
    )
    assert changed.json()["client_type"] == "APPLICATION"
    kept = services.credentials.get("sensors")
    assert isinstance(kept, BasicCredentials)
    assert kept.password_hash == stored.password_hash
    ruled = admin.put("/credentials/sensors/rules", json={"publish": None, "subscribe": ["a"]})
    assert ruled.json()["rules"] == {"publish": None, "subscribe": ["a"]}
    assert admin.delete("/credentials/sensors").status_code == 204
    assert admin.get("/credentials/sensors").status_code == 404


@pytest.mark.parametrize(
    "given",
    [
        {"kind": "x509", "name": "n", "common_name": "dev.*", "is_pattern": True},
        {"kind": "scram", "name": "n", "username": "u", "password": "p"},
        {"kind": "basic", "name": "n", "client_id": "c", "no_password": True},
    ],
)
def test_create_each_kind(admin: TestClient, given: dict[str, Any]) -> None:
    made = admin.post("/credentials", json=given)
    assert made.status_code == 201, made.text
    shown = made.json()
    hidden = {"password", "no_password"}
    assert {key: shown[key] for key in given.keys() - hidden} == {
        key: given[key] for key in given.keys() - hidden
    }


@pytest.mark.parametrize(
    ("given", "status", "says"),
    [
        ({**SENSORS, "name": ""}, 422, "name"),
        ({**SENSORS, "rules": {"publish": ["("]}}, 422, "pattern"),
        ({**SENSORS, "passwort": "x"}, 422, "passwort"),
        ({"kind": "basic", "name": "n", "username": "u"}, 422, "no_password"),
        ({"kind": "magic", "name": "n"}, 422, "kind"),
        ({"kind": "scram", "name": "n", "username": "u", "password": "é" * 32_768}, 422, "65,535"),
        ([], 422, ""),
    ],
)
def test_invalid_requests(admin: TestClient, given: Any, status: int, says: str) -> None:
    answer = admin.post("/credentials", json=given)
    assert answer.status_code == status
    assert says in answer.json()["detail"]
    assert admin.get("/credentials").json()["total"] == 0


def test_duplicate_name(admin: TestClient) -> None:
    admin.post("/credentials", json=SENSORS)
    assert admin.post("/credentials", json=SENSORS).status_code == 409
    assert admin.put("/credentials/other", json=SENSORS).status_code == 422


def test_pages_and_search(admin: TestClient) -> None:
    lines = ["Name,Username,Password", *(f"n{number},User{number}," for number in range(30))]
    headers = {"Content-Type": "text/csv"}
    refused = admin.post("/credentials/import", content="\n".join(lines), headers=headers)
    assert refused.status_code == 422
    answer = admin.post(
        "/credentials/import", content="\n".join(lines), headers=headers, params={"allow_no_password": True}
    )
    assert (answer.json()["added"], answer.json()["replaced"]) == (30, 0)
    found = admin.get("/credentials", params={"search": "uSER2", "offset": 1, "limit": 3}).json()
    assert found["total"] == 11
    assert [credentials["name"] for credentials in found["items"]] == ["n20", "n21", "n22"]
    assert admin.get("/credentials", params={"limit": 0}).status_code == 422


def test_authorization_test(admin: TestClient) -> None:
    admin.post("/credentials", json=SENSORS)
    asked = {"credentials": "sensors", "client_id": "c1", "action": "publish"}
    rule = "sensors/${clientid}/.*"
    for topic, expected in (("sensors/c1/t", rule), ("sensors/c2/t", None)):
        answer = admin.post("/authorization-test", json={**asked, "topic": topic})
        assert answer.json() == {"allowed": expected is not None, "rule": expected}
    answer = admin.post("/authorization-test", json={**asked, "action": "subscribe", "topic": "sensors/c1/t"})
    assert not answer.json()["allowed"]


def test_a_dry_run_reports_widened_rights_and_stores_nothing(admin):
    admin.post("/credentials/import", content="Name,Username,Password,Publish filters\nü,u,secret,a/+")
    wider = "Name\tPublish filters\r\nü\ta/#".encode("utf-16")
    question = {"credentials": "ü", "client_id": "c", "action": "publish", "topic": "a/b/c"}
    for dry_run in (True, False):
        report = admin.post("/credentials/import", content=wider, params={"dry_run": dry_run}).json()
        assert report["widened"] == ["line 2: 'ü' may publish to a/#"]
        assert admin.post("/authorization-test", json=question).json()["allowed"] is not dry_run


def test_an_import_skips_the_named_columns(admin):
    content = "Name,Kind,Common name,Notes\na,x509,a,spare"
    assert admin.post("/credentials/import", content=content).status_code == 422
    answer = admin.post("/credentials/import", content=content, params={"ignore_column": "notes"})
    assert answer.json()["added"] == 1


def test_an_unreadable_import_names_the_cause(admin):
    for content, status, cause in (
        ("Name\nü".encode("latin-1"), 422, "not UTF-8 at line 2"),
        (b"", 422, "no header"),
        (b"a" * ((16 << 20) + 1), 413, "16 MiB"),
    ):
        answer = admin.post("/credentials/import", content=content)
        assert answer.status_code == status
        assert cause in answer.json()["detail"]


def test_a_pattern_that_looks_like_a_filter_gets_a_warning(admin):
    given = {"kind": "x509", "name": "a", "common_name": "a", "rules": {"publish": ["a/#", "(?filter)b/#"]}}
    [warning] = admin.post("/credentials", json=given).json()["warnings"]
    assert "a/#" in warning


def test_an_export_has_no_secrets_and_imports_unchanged(admin):
    given = {"kind": "basic", "name": "=ü", "username": "u", "password": "secret"}
    created = admin.post("/credentials", json=given).json()
    exported = admin.get("/credentials.csv")
    assert "argon2" not in exported.text
    assert admin.post("/credentials/import", content=exported.content).json()["replaced"] == 1
    assert admin.get("/credentials").json()["items"] == [created | {"revision": created["revision"] + 1}]


def test_the_state_and_limits_change_only_when_they_are_given(admin):
    limits = {"connections": 2, "publish_rate": "10:1", "subscriptions": None}
    assert admin.post("/credentials", json=SENSORS).json()["enabled"]
    admin.put("/credentials/sensors/enabled", json={"enabled": False})
    admin.put("/credentials/sensors/limits", json=limits)
    for wrong in (
        {"connections": 0},
        {"connections": True},
        {"subscriptions": 2**70},
        {"publish_rate": ""},
        {"rate": "1:1"},
    ):
        assert admin.put("/credentials/sensors/limits", json=wrong).status_code == 422
    kept = admin.put("/credentials/sensors", json=SENSORS).json()
    assert (kept["enabled"], kept["limits"], kept["rules"]) == (False, limits, SENSORS["rules"])
    reset = admin.put("/credentials/sensors", json=SENSORS | {"enabled": True, "limits": {}}).json()
    assert (reset["enabled"], reset["limits"]) == (True, dict.fromkeys(limits))
    assert admin.put("/credentials/nobody/enabled", json={"enabled": False}).status_code == 404
