"""A working request for every route other than GET, and a fake cluster in which they work in this order."""

import itertools
import json
import time
from dataclasses import dataclass, field, replace
from unittest.mock import MagicMock

import pytest

from admin.api.app import PREFIX
from admin.api.path_names import encode_name
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.identity.unauthorized import Unauthorized
from tests.admin.api.conftest import PASSWORD
from tests.admin.cluster.fakes import GATEWAY, SINK, STANDBY, WEBHOOK

SECRET = "never-to-be-shown-in-the-audit-trail"
LAMP = {"kind": "basic", "name": "lamp", "username": "lamp", "client_id": "c", "password": SECRET}
BLOCK = {"subject": "client-id", "value": "pump-7"}
C1 = {"client_id": "c1"}


@dataclass(frozen=True)
class Example:
    route: str
    says: str | None
    """A part of the entry's summary; None if the route changes nothing."""
    body: object = None
    parameters: dict = field(default_factory=dict)
    """Of the path, and the rest of the query."""

    def send(self, client, **more):
        method, path = self.route.split()
        query = {name: value for name, value in self.parameters.items() if f"{{{name}}}" not in path}
        is_csv = isinstance(self.body, str)
        return client.request(
            method,
            path.format_map({name: encode_name(str(value)) for name, value in self.parameters.items()}),
            params=more | query,
            content=self.body if is_csv or self.body is None else json.dumps(self.body),
            headers={"Content-Type": "text/csv" if is_csv else "application/json"},
        )


EXAMPLES = [
    Example(
        "POST /users", "Added the user ann as viewer", {"name": "ann", "role": "viewer", "password": SECRET}
    ),
    Example(
        "PATCH /users/{name}",
        "role of ann to operator",
        {"role": "operator", "password": SECRET},
        {"name": "ann"},
    ),
    Example("DELETE /users/{name}", "Removed the user ann", None, {"name": "ann"}),
    Example("POST /tokens", "Created the token ci", {"name": "ci", "days": 1}),
    Example(
        "DELETE /tokens/{user}/{name}", "Revoked the token ci", None, {"user": "administrator", "name": "ci"}
    ),
    Example("POST /credentials", "lamp", LAMP),
    Example(
        "PUT /tenants/{mount_point}/limits",
        "limits of the tenant eu/acme",
        {"sessions": 5},
        {"mount_point": "eu/acme"},
    ),
    Example("PUT /credentials/{name}", "lamp", LAMP | {"username": "new"}, {"name": "lamp"}),
    Example(
        "PUT /credentials/{name}/rules",
        "lamp",
        {"publish": ["a/${clientid}/.*"], "subscribe": ["(?filter)a/#"]},
        {"name": "lamp"},
    ),
    Example(
        "POST /authorization-test",
        None,
        {"credentials": "lamp", "username": "u", "action": "publish", "topic": "a"} | C1,
    ),
    Example(
        "PUT /credentials/{name}/enabled",
        "Disabled the credentials lamp",
        {"enabled": False},
        {"name": "lamp"},
    ),
    Example(
        "PUT /credentials/{name}/limits",
        "limits of the credentials lamp",
        {"connections": 2, "publish_rate": "10:1", "subscriptions": 5},
        {"name": "lamp"},
    ),
    Example("POST /credentials/import", "Imported", f"name,username,password\nfan,fan,{SECRET}\n"),
    Example("DELETE /credentials/{name}", "lamp", None, {"name": "lamp"}),
    Example("POST /blocked", "Blocked the client-id pump-7", BLOCK | {"reason": "why", "expires_at_ms": 1}),
    Example("DELETE /blocked", "Unblocked the client-id pump-7", None, BLOCK),
    Example("DELETE /unauthorized", "Removed c1", None, C1),
    Example(
        "PUT /authentication/providers/{name}",
        "Changed the settings",
        {"settings": {"url": f"http://127.0.0.1:1/{SECRET}"}},
        {"name": "http"},
    ),
    Example("PUT /authentication/order", "providers to basic", {"providers": ["basic"]}),
    Example("DELETE /authentication/order", "those of each gateway"),
    Example("DELETE /authentication/providers/{name}", "Deleted the settings", None, {"name": "http"}),
    Example("PUT /client/subscriptions", "Subscribed c1 to a/#", {"filter": "a/#", "qos": 1}, C1),
    Example("POST /route-test", None, {"topic": "a/b"} | C1),
    Example("POST /client/explain", None, {"topic": "a/b"} | C1),
    Example("DELETE /client/subscriptions", "Unsubscribed c1 from a/#", None, C1 | {"filter": "a/#"}),
    Example("POST /sessions/hand-over", "Handed 1 session over to jwt", {"successor": "jwt"} | C1),
    Example("POST /client/disconnect", "Disconnected the client c1", None, C1),
    Example("DELETE /client", "Cleared the session of c1", None, C1),
    Example("POST /messages", "a message to a/b", {"topic": "a/b", "payload": SECRET, "retain": True}),
    Example("DELETE /retained/message", "retained message on a/b", None, {"topic": "a/b"}),
    Example("DELETE /delayed/message", "Cancelled", None, {"topic": "a/b", "id": "id1"}),
    Example("PUT /nodes/{node}/drain", "Began to drain gw3", {"rate": 5}, {"node": "gw3"}),
    Example("DELETE /nodes/{node}/drain", "Ended the drain of gw3", None, {"node": "gw3"}),
    Example("DELETE /nodes/{node}", "Removed the node gw1", None, {"node": "gw1"}),
    Example("DELETE /routers/{name}", "Removed the router west", None, {"name": "west"}),
    Example("DELETE /sinks/{name}", "Removed the sink", None, {"name": SINK.name}),
    Example("DELETE /integrations/{name}", "Removed the integration alarms", None, {"name": "alarms"}),
    Example(
        "POST /integrations/{name}/dead-letters/resend", "Resent 60 dead letters of w", {}, {"name": "w"}
    ),
    Example("POST /shared-subscriptions", "shared subscription a/+", {"filter": "a/+", "partitions": 1}),
    Example("DELETE /shared-subscriptions", "Deleted the Kafka topic", None, {"filter": "a/+"}),
    Example("POST /shared-subscriptions/reconcile", "shared subscription jobs"),
    Example("POST /traces", "Started the trace t0", {"filter": "a/#", "seconds": 60} | C1),
    Example("DELETE /traces/{name}", "Stopped the trace t0", None, {"name": "t0"}),
    Example("DELETE /session", "Logged out"),
    Example("POST /session", "Logged in", {"name": "administrator", "password": PASSWORD}),
    Example("PUT /password", "password of the user administrator", {"old": PASSWORD, "new": SECRET}),
]


def operations(app):
    """The schema of each route of the API, by method and path."""
    return {
        f"{method.upper()} {path.removeprefix(PREFIX)}": operation
        for path, methods in app.openapi()["paths"].items()
        for method, operation in methods.items()
        if path.startswith(PREFIX)
    }


@pytest.fixture
def kafka_writes(services, cluster, fakes, monkeypatch):
    """Fills the fake cluster, and replaces the Kafka clients that it still has. The mock gets their writes."""
    kafka, numbers = MagicMock(), itertools.count()
    for name in ("cluster.maintenance.Writer", "traces.Offsets", "traces.Writer"):
        monkeypatch.setattr(f"admin.{name}", lambda *_, **__: kafka)
    monkeypatch.setattr("admin.traces.follow", lambda *_: (time.sleep(0.05) for _ in itertools.count()))
    monkeypatch.setattr("admin.traces.uuid", MagicMock(uuid4=lambda: MagicMock(hex=f"t{next(numbers)}")))
    fakes.cluster.settings_log = lambda: MagicMock(append=kafka.write)
    cluster.connect("c1", expiry=3_600)
    cluster.delay("a/b", "id1")
    services.unauthorized.record([Unauthorized("c1", "127.0.0.1", None, "why", services.database.now_ms())])
    fakes.kafka.add(KafkaTopic("tbmq.msg.app.shared.jobs", 1))
    fakes.states.say(GATEWAY, STANDBY, SINK, WEBHOOK)
    fakes.states.clock.now += 600
    fakes.states.say(replace(GATEWAY, node="gw3", drain_rate=0.0, at_ms=round(1000 * fakes.states.clock.now)))
    yield kafka.write
    fakes.cluster.traces.close()  # while their producer is still the mock
