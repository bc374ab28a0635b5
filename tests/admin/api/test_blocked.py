"""The API for blocked and unauthorized clients."""

import time

import pytest
from fastapi.testclient import TestClient

from admin.api.services import Services
from sluicemq.identity.unauthorized import Unauthorized

pytestmark = pytest.mark.integration


def test_block_and_unblock(admin: TestClient) -> None:
    given = {"subject": "address", "value": "::ffff:192.0.2.7", "reason": "Noisy"}
    made = admin.post("/blocked", json=given)
    assert made.json()["value"] == "192.0.2.7"
    assert admin.get("/blocked", params={"search": "noisy"}).json()["items"] == [made.json()]
    assert admin.get("/blocked", params={"search": "quiet"}).json()["total"] == 0
    which = {"subject": "address", "value": "192.0.2.7"}
    assert admin.delete("/blocked", params=which).status_code == 204
    assert admin.delete("/blocked", params=which).status_code == 404
    wrong = admin.post("/blocked", json={"subject": "address", "value": "here"})
    assert wrong.status_code == 422
    assert "not an IP address" in wrong.json()["detail"]


def test_unauthorized_clients(admin: TestClient, services: Services) -> None:
    now = int(time.time() * 1000)
    services.unauthorized.record(
        [Unauthorized(f"c{number}", "192.0.2.1", None, "password", now - number) for number in range(3)]
    )
    listed = admin.get("/unauthorized", params={"limit": 2}).json()
    assert listed["total"] == 3
    assert [block["client_id"] for block in listed["items"]] == ["c0", "c1"]
    assert admin.delete("/unauthorized", params={"client_id": "c1"}).json() == {"removed": 1}
    assert admin.delete("/unauthorized", params={"client_id": "c1"}).status_code == 404
    assert admin.delete("/unauthorized").json() == {"removed": 2}


def test_a_range_is_blocked_and_a_doubt_is_named(admin: TestClient) -> None:
    assert admin.post("/blocked", json={"subject": "address", "value": "10.0.0.0/8"}).json()["warnings"] == []
    [warning] = admin.post("/blocked", json={"subject": "client-id", "value": "10.1.2.3"}).json()["warnings"]
    assert "looks like an address" in warning
    never = {"subject": "address", "value": "10.0.0.0/8", "is_pattern": True}
    assert admin.post("/blocked", json=never).status_code == 422
