"""The table of docs/security.md for the API: marked data is planted, and each role walks every route."""

from collections import defaultdict
from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from admin.cluster.dead_letters import DeadLetter
from admin.cluster.sinks import SinkUrls
from sluicemq.contracts import delayed_record, publish_record
from sluicemq.contracts.client_activity import ClientActivity
from sluicemq.contracts.dead_letter import Document
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.will_record import Will
from sluicemq.identity.roles import UserRole
from sluicemq.stores.messages import ArrivedMessage
from tests.admin.api.changing_requests import (  # noqa: F401 - a fixture
    EXAMPLES,
    Example,
    kafka_writes,
    operations,
)
from tests.admin.cluster.fakes import ACTIVE, FakeDeadLetters, FakeParts

pytestmark = pytest.mark.integration

VIEWER, OPERATOR, ADMINISTRATOR = UserRole.VIEWER, UserRole.OPERATOR, UserRole.ADMINISTRATOR
LEAST_ROLES = {
    "client's user name": VIEWER,
    "client's address": VIEWER,
    "retained payload": VIEWER,
    "stored payload": VIEWER,
    "live payload": OPERATOR,
    "dead letter's payload": OPERATOR,
    "provider's URL": ADMINISTRATOR,
    "provider's request": ADMINISTRATOR,
    "another user": ADMINISTRATOR,
    "will's payload": None,
    "delayed payload": None,
    "client's password": None,
    "provider's secret": None,
    "user's password": None,
    "password hash": None,
    "API token": None,
}
"""Who may see each kind of data; None is nobody."""

READING = {
    **{
        f"GET {path}": {}
        for path in """
        /audit /authentication /blocked /unauthorized /clients /credentials /credentials.csv /delayed /hooks
        /hooks/counts /kafka/topics /kafka/groups /overview /overview/recent /nodes /router /routers /sinks
        /integrations /statistics/counters /session /session/first-run /shared-subscriptions
        /stored-messages/topics /subscriptions /share-groups /tenants /topic-tree /users /tokens /view
        """.split()  # noqa: SIM905
    },
    "GET /authentication/providers/{name}": {"name": "http"},
    "GET /client": {"client_id": "pump"},
    "GET /client/activity": {"client_id": "pump"},
    "GET /client/subscriptions": {"client_id": "pump"},
    "GET /credentials/{name}": {"name": "pumps"},
    "GET /integrations/{name}/dead-letters": {"name": "w"},
    "GET /integrations/{name}/dead-letters/{offset}": {"name": "w", "offset": 7},
    "GET /nodes/{node}": {"node": "gw3"},
    "GET /retained": {"preview": True},
    "GET /retained/message": {"topic": "retained"},
    "GET /statistics": {"counter": "publishes"},
    "GET /stored-messages": {"topic": "stored"},
    "GET /traces/{name}": {"name": "t0"},
}
"""Each route with GET, and its parameters. `EXAMPLES` has the others."""


def mark(kind):
    return "marked-" + "".join(filter(str.isalpha, kind))


@pytest.fixture
def fakes(services, tmp_path, monkeypatch):
    monkeypatch.setattr("admin.share_entities.paused_if_allowed", lambda *_: closing(Mock()))
    urls = SinkUrls(
        statistics=f"sqlite:///{tmp_path}/statistics.db", messages=f"sqlite:///{tmp_path}/messages.db"
    )
    fakes = FakeParts(urls)
    services.cluster = fakes.cluster
    with closing(fakes.cluster):
        yield fakes


def plant_messages(admin, cluster, fakes, monkeypatch):
    headers = publish_record.encode_headers(PublishRecord("", b"", "pump", "gw1", 1))
    will = Will("gone", mark("will's payload").encode(), tuple(headers))
    cluster.connect(
        "pump", expiry=60, user_name=mark("client's user name"), address=mark("client's address"), will=will
    )
    cluster.subscribe("pump", Subscription("#", 1))
    cluster.retain(PublishRecord("retained", mark("retained payload").encode(), retain=True))
    delayed_headers = [*headers, delayed_record.due_header(4_000_000_000_000)]
    cluster.view.delayed.take(
        0, delayed_record.encode_key("late", "id2"), mark("delayed payload").encode(), delayed_headers
    )
    stored = ArrivedMessage(0, 7, "stored", "pump", 1, headers, mark("stored payload").encode())
    fakes.cluster.sinks.messages().write(0, None, 1, [stored])
    document = Document("id", 1, "refused", 1, False, mark("dead letter's payload"), error="answered 400")
    monkeypatch.setattr(
        FakeDeadLetters,
        "_read",
        lambda _, start, stop, _end: (DeadLetter(at, 1, document) for at in range(start, stop)),
    )
    admin.post("/traces", json={"filter": "#"}).raise_for_status()
    admin.get("/topic-tree").raise_for_status()
    cluster.carry(("live", mark("live payload").encode()))


def plant_secrets(admin, services):
    """Returns the texts of those that the server chooses."""
    credentials = {
        "kind": "basic",
        "name": "pumps",
        "username": "pumps",
        "password": mark("client's password"),
    }
    admin.post("/credentials", json=credentials).raise_for_status()
    user = {"name": mark("another user"), "role": "viewer", "password": mark("user's password")}
    admin.post("/users", json=user).raise_for_status()
    settings = {
        "url": f"https://auth.example/?key={mark("provider's URL")}",
        "body": {"key": mark("provider's request"), "password": "${password}"},
        "headers": f'{{"Authorization": "{mark("provider's secret")}"}}',
    }
    admin.put("/authentication/providers/http", json={"settings": settings}).raise_for_status()
    token = admin.post("/tokens", json={"name": "planted", "days": 1}).json()["token"]
    return {"API token": token, "password hash": services.credentials.get("pumps").password_hash}


@pytest.mark.usefixtures("kafka_writes")
def test_each_role_sees_what_the_table_says(log_in, admin, nobody, services, cluster, fakes, monkeypatch):
    assert {route for route in operations(admin.app) if route.startswith("GET")} == READING.keys()
    fakes.states.say(replace(ACTIVE, at_ms=round(1000 * fakes.states.clock.now)))
    monkeypatch.setattr(fakes.cluster.questions, "activity", lambda *_: ClientActivity())
    callers = {None: nobody, VIEWER: log_in(VIEWER), OPERATOR: log_in(OPERATOR), ADMINISTRATOR: admin}
    texts = {kind: mark(kind) for kind in LEAST_ROLES} | plant_secrets(admin, services)
    reading = [Example(route, None, None, parameters) for route, parameters in READING.items()]
    questions = [example for example in EXAMPLES if example.says is None]
    with closing(cluster.topics):
        plant_messages(admin, cluster, fakes, monkeypatch)
        for role, caller in callers.items():
            seen = defaultdict(list)
            # A role's refused changes must reveal nothing either. The last role makes them all.
            for example in reading + (EXAMPLES if role is not OPERATOR else questions):
                if example.route.endswith(("/session", "/password")) and not example.route.startswith("GET"):
                    continue  # it would change who the caller is
                answer = example.send(caller)
                assert role is not ADMINISTRATOR or answer.is_success, (example.route, answer.text)
                for kind in (kind for kind, text in texts.items() if text in answer.text):
                    seen[kind].append(example.route)
            allowed = {kind for kind, least in LEAST_ROLES.items() if role and least and role.includes(least)}
            assert seen.keys() == allowed, (role, {kind: seen[kind] for kind in seen.keys() ^ allowed})
