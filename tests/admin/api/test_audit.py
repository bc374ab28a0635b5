"""The audit trail of the API, and draining through it."""

import json
from dataclasses import replace
from unittest.mock import Mock

from admin.api.auditing import _SHOWN
from contracts import drain_record
from identity.audit import AuditTrail
from identity.roles import UserRole
from tests.admin.api.conftest import PASSWORD
from tests.admin.cluster.fakes import COORDINATOR, GATEWAY

SECRET = "never-to-be-shown"


def trail(admin, **query):
    answer = admin.get("/audit", params=query)
    assert answer.status_code == 200, answer.text
    return answer.json()


def test_logins_and_changes_are_listed_without_secrets(admin, nobody):
    name = "<b>ann</b>"
    assert admin.post("/users", json={"name": "ann", "password": SECRET, "role": "viewer"}).is_success
    assert admin.patch("/users/ann", json={"password": SECRET + "2"}).is_success
    token = admin.post("/tokens", json={"name": "ci"}).json()["token"]
    assert not admin.delete("/users/nobody").is_success
    for user, password in (("ann", SECRET), (SECRET, PASSWORD), (name, PASSWORD)):
        assert nobody.post("/session", json={"name": user, "password": password}).status_code == 401

    listed = trail(admin)
    assert [(one["user"], one["action"]) for one in reversed(listed["items"])] == [
        ("administrator", "login"),
        ("administrator", "POST /users"),
        ("administrator", "PATCH /users/{name}"),
        ("administrator", "POST /tokens"),
        ("ann", "failed login"),
        *[("(unknown)", "failed login")] * 2,
    ]
    assert listed["items"][-2]["details"] == {"name": "ann", "password": "…", "role": "viewer"}
    assert not any(secret in json.dumps(listed) for secret in (SECRET, PASSWORD, token))
    assert [trail(admin, search=text)["total"] for text in ("TOKENS", "%", "\0")] == [1, 0, 0]


def test_no_field_that_is_recorded_is_a_secret_in_any_route(nobody):
    schemas = nobody.app.openapi()["components"]["schemas"].values()
    fields = [field for schema in schemas for field in schema.get("properties", {}).items()]
    secrets = {name for name, field in fields if '"password"' in json.dumps(field)}
    assert "password" in secrets
    assert not secrets & _SHOWN


def test_entries_expire_after_their_writers_retention(services, monkeypatch):
    database, now_ms = services.database, services.database.now_ms()
    for days in (1, 30):
        AuditTrail(database, days).record(
            "ann", "cli", "host", f"kept {days}", {"url": "redis://:pw@h/0?key=pw"}
        )
    monkeypatch.setattr(type(database), "now_ms", lambda _: now_ms + 2 * 86_400_000)
    AuditTrail(database, 1).record("ann", "cli", "host", "later", {})
    monkeypatch.undo()
    found = [(one.action, one.details) for one in services.audit.entries()]
    assert found == [("later", {}), ("kept 30", {"url": "redis://h/0"})]


def test_a_node_is_drained_through_the_api(log_in, fakes, monkeypatch):
    writer, operator = Mock(), log_in(UserRole.OPERATOR)
    monkeypatch.setattr("admin.cluster.maintenance.Writer", lambda _: writer)
    fakes.states.say(replace(GATEWAY, drain_rate=0.0), replace(GATEWAY, node="old"), COORDINATOR)
    assert operator.put("/nodes/gw1/drain", json={"rate": 5}).status_code == 202
    assert operator.delete("/nodes/gw1/drain").status_code == 202
    assert [drain_record.decode(call.args[2]).rate for call in writer.write.call_args_list] == [5, 0]
    asked = (("gw1", 0), ("gw9", 1), ("old", 1), ("co1", 1))
    answers = [operator.put(f"/nodes/{node}/drain", json={"rate": rate}).status_code for node, rate in asked]
    assert answers == [422, 404, 409, 409]
