"""The audit trail of the API, and draining through it."""

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from unittest.mock import Mock

import pytest

from admin.api.caller import CSRF_HEADER
from sluicemq.contracts import drain_record
from sluicemq.identity.audit import AuditTrail
from sluicemq.identity.dump import dump_rows
from sluicemq.identity.roles import UserRole
from tests.admin.api.changing_requests import EXAMPLES, SECRET, kafka_writes, operations
from tests.admin.api.conftest import PASSWORD
from tests.admin.cluster.fakes import COORDINATOR, GATEWAY

pytestmark = pytest.mark.integration

__all__ = ["kafka_writes"]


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
    assert [(entry["user"], entry["action"]) for entry in reversed(listed["items"])] == [
        ("administrator", "login"),
        ("administrator", "POST /users"),
        ("administrator", "PATCH /users/{name}"),
        ("administrator", "POST /tokens"),
        ("ann", "failed login"),
        *[("(unknown)", "failed login")] * 2,
    ]
    assert listed["items"][-2]["details"] == {"name": "ann", "role": "viewer"}
    assert not any(secret in json.dumps(listed) for secret in (SECRET, PASSWORD, token))
    assert [trail(admin, search=text)["total"] for text in ("TOKENS", "%", "\0")] == [1, 0, 0]


def test_every_route_records_its_change_and_makes_none_in_a_dry_run(
    admin, services, cluster, fakes, kafka_writes
):
    def state():
        sent = (
            cluster.commands,
            cluster.messages,
            fakes.states.forgotten,
            fakes.kafka.there,
            kafka_writes.mock_calls,
        )
        return list(dump_rows(services.database)), [len(request) for request in sent]

    routes = {route for route in operations(admin.app) if not route.startswith("GET")}
    assert routes == {example.route for example in EXAMPLES}
    for example in EXAMPLES:
        before, count = state(), services.audit.count()
        dry = example.send(admin, dry_run=True)
        assert dry.status_code == (200 if example.route == "POST /credentials/import" else 422), example
        assert state() == before, example

        answer = example.send(admin, name="forged", summary="forged")
        assert answer.is_success, (example, answer.text)
        if example.says is None:
            assert state() == before, example
            continue
        entries = list(services.audit.entries(limit=services.audit.count() - count))
        assert any(example.says in entry.summary for entry in entries), (example, entries)
        action = "login" if example.route == "POST /session" else example.route
        assert {(entry.user, entry.action) for entry in entries} == {("administrator", action)}
        if action == "login":
            admin.headers[CSRF_HEADER] = answer.json()["csrf_token"]
    assert not any(map(services.audit.count, (SECRET, PASSWORD, "$argon2", "forged")))


def test_a_failed_request_is_recorded_only_if_it_may_take_effect(admin, cluster):
    cluster.connect("c1")
    assert admin.patch("/users/first", json={"role": "viewer", "password": "short"}).status_code == 422
    assert admin.delete("/client/subscriptions?client_id=c1&filter=none").status_code == 404
    cluster.is_silent = True
    assert admin.delete("/client?client_id=c1").status_code == 504
    assert [entry["summary"] for entry in trail(admin)["items"]] == [
        "Not confirmed: Cleared the session of c1",
        "Logged in",
    ]


def test_concurrent_changes_keep_their_users(log_in, services):
    clients = {role: log_in(role) for role in UserRole}
    with ThreadPoolExecutor(6) as pool:
        for number, role in enumerate([*UserRole] * 4):
            pool.submit(clients[role].post, "/tokens", json={"name": f"t{number}"})
    assert [entry.user == entry.details["user"] for entry in services.audit.entries("/tokens")] == [True] * 12


def test_only_the_secret_parts_of_urls_are_removed(services):
    kept = {
        "see https://wiki/t?id=7 and ask ann@example.com first": "see https://wiki/t and ask ann@example.com first",
        "a://u:p@ss@one b://u:p/w@two": "a://one b://two",
        "a://h?user=a@b&key=secret why?": "a://… why?",
        f"a://u:{'p' * 5_000}@h and more": "a://h…",
        "a" * 1_000_000: "a" * 999 + "…",
    }
    services.audit.record("ann", "cli", "host", "blocked add", {"reasons": list(kept)})
    assert [entry.details["reasons"] for entry in services.audit.entries()] == [list(kept.values())]


def test_entries_expire_after_their_writers_retention(services, monkeypatch):
    database, now_ms = services.database, services.database.now_ms()
    for days in (1, 30):
        AuditTrail(database, days).record(
            "ann", "cli", "host", f"kept {days}", {"url": "redis://:pw@h/0?key=pw"}
        )
    for day in (2, 10):  # the first is a week old when the second deletes by it
        monkeypatch.setattr(type(database), "now_ms", lambda _, day=day: now_ms + day * 86_400_000)
        AuditTrail(database, 1).record("ann", "cli", "host", "later", {})
    monkeypatch.undo()
    found = [(entry.action, entry.details) for entry in services.audit.entries()]
    assert found == [("later", {}), ("later", {}), ("kept 30", {"url": "redis://h/0"})]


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
