"""No request ends in an internal error, or spoils the lists. The API runs in this process and contacts nothing."""

import reprlib
import socket
from dataclasses import replace
from itertools import product

import pytest
import schemathesis
from fastapi.testclient import TestClient
from hypothesis import HealthCheck, Phase, given, settings
from schemathesis import GenerationMode
from schemathesis.specs.openapi.checks import response_schema_conformance

from admin.api.app import PREFIX
from admin.cluster.sinks import Sinks, SinkUrls
from sluicemq.identity.settings import SETTINGS
from tests.admin.api.changing_requests import BLOCK, EXAMPLES, Example, kafka_writes, operations
from tests.admin.api.conftest import PASSWORD

__all__ = ["kafka_writes"]
pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("kafka_writes")]

TEXTS = ["", "\0\n\u202e%", "[" * 20_000, "a/" * 10_000]
IN_BODIES = ["\ud800", "a" * 1_000_000, "http://[", None]
"""Quadratic work on the long one would exceed the test's time limit."""
NUMBERS = [-1, 2**63 - 1, 10**30, float("nan")]


@pytest.fixture
def client(app, services, fakes, monkeypatch, tmp_path):
    """An administrator who stays logged in, whatever the requests do."""
    contacted = []

    def refuse(*address, **_):
        contacted.append(address)
        raise OSError("this test has no network")

    monkeypatch.setattr(socket, "getaddrinfo", refuse)
    monkeypatch.setattr(socket.socket, "connect", refuse)
    stores = {name: f"sqlite:///{tmp_path}/{name}.db" for name in ("messages", "statistics")}
    fakes.cluster.sinks = Sinks(SinkUrls(**stores), fakes.names)
    services.users.add("administrator", PASSWORD)
    login = services.logins.find(services.logins.open("administrator", 3_600))
    monkeypatch.setattr(services.logins, "find", lambda _: login)
    with TestClient(app, f"http://testserver{PREFIX}", headers={"Authorization": "Bearer any"}) as client:
        yield client
        for path in (
            "/audit",
            "/blocked",
            "/credentials",
            "/users",
            "/tokens",
            "/authentication",
            "/retained",
        ):
            assert client.get(path, params={"limit": 1_000}).is_success
    assert not contacted


def variants(value, more=()):
    """Copies in which one value is odd."""
    if isinstance(value, dict):
        return [value | {name: odd} for name in value for odd in variants(value[name], more)]
    if isinstance(value, list):
        return [[odd] for odd in variants(value[0], more)]
    return [*TEXTS, *more] if isinstance(value, str) else NUMBERS


def odd_reads(app):
    for route, operation in operations(app).items():
        parameters = operation.get("parameters", []) if route.startswith("GET") else []
        required = {parameter["name"]: "1" for parameter in parameters if parameter["required"]}
        for parameter in parameters:
            for odd in NUMBERS[1:3] if "'integer'" in str(parameter["schema"]) else TEXTS[1:]:
                yield Example(route, None, None, required | {parameter["name"]: odd})


def odd_changes():
    for example in EXAMPLES:
        yield from (replace(example, parameters=odd) for odd in variants(example.parameters))
        if isinstance(example.body, dict):
            yield from (replace(example, body=odd) for odd in variants(example.body, IN_BODIES))
        yield example  # the next ones build on it
    for name, usual in (("http", {"url": "http://127.0.0.1:1"}), ("jwt", {"secret": "s" * 64})):
        for setting, odd in product(SETTINGS[name].model_fields, ("http://[", TEXTS[2], NUMBERS[-1], [{}])):
            yield Example(
                "PUT /authentication/providers/{name}",
                None,
                {"settings": usual | {setting: odd}},
                {"name": name},
            )


@pytest.mark.long
def test_long_and_odd_values_in_each_field(client):
    failures = []
    for request in (*odd_reads(client.app), *odd_changes()):
        try:
            answer = request.send(client)
            assert answer.status_code < 500, answer.text
        except Exception as error:
            failures.append(
                f"{request.route} {reprlib.repr((request.parameters, request.body))}: {error!r:.200}"
            )
    assert not failures, "\n".join(failures)


def test_values_that_no_database_or_page_can_hold_are_rejected(client):
    for query in (f"to={10**30}", f"step={2**63 - 1}"):
        assert client.get(f"/statistics?counter=a&{query}").status_code == 422
    for odd in ({"expires_at_ms": 10**30}, {"expires_at_ms": 2**62}, {"reason": "\0"}):
        assert client.post("/blocked", json=BLOCK | odd).status_code == 422


@pytest.mark.parametrize(
    "examples", [3, pytest.param(100, marks=[pytest.mark.long, pytest.mark.timeout(3_600)])]
)
def test_generated_requests(client, examples):
    def check(operation):
        cases = operation.as_strategy()
        if examples > 3 and operation.body:  # invalid ones take much longer to generate
            cases |= operation.as_strategy(generation_mode=GenerationMode.NEGATIVE)

        @settings(max_examples=examples, suppress_health_check=list(HealthCheck), phases=[Phase.generate])
        @given(cases)
        def send(case):
            answer = case.call(headers={"Authorization": "Bearer any"})
            assert answer.status_code < 500, answer.text
            case.validate_response(answer, checks=[response_schema_conformance])

        send()

    failures = []
    for result in schemathesis.openapi.from_asgi(f"{PREFIX}/openapi.json", client.app).get_all_operations():
        try:
            check(result.ok())
        except (Exception, BaseExceptionGroup) as error:
            failures.append(f"{result.ok().label}: {error!r:.600} {getattr(error, '__notes__', '')!s:.600}")
    assert not failures, "\n".join(failures)
