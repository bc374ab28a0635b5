"""Each role's access to every route."""

from collections.abc import Iterator

import pytest
from fastapi.testclient import TestClient

from admin.api.app import PREFIX, create_app
from admin.api.services import Services
from sluicemq.identity.roles import UserRole
from tests.admin.api.conftest import LogIn

pytestmark = pytest.mark.integration

OPEN = {("POST", "/session"), ("GET", "/session/first-run")}
"""Routes that need no login."""
EVERYBODYS = {
    ("DELETE", "/session"), ("PUT", "/password"), ("POST", "/tokens"), ("DELETE", "/tokens/{user}/{name}"),
    ("POST", "/authorization-test"), ("POST", "/route-test"), ("POST", "/client/explain"),
}  # fmt: skip
"""Routes other than GET that a viewer may call."""
ADMINISTRATORS = {
    ("GET", "/audit"),
    ("GET", "/users"), ("POST", "/users"), ("PATCH", "/users/{name}"), ("DELETE", "/users/{name}"),
    ("PUT", "/authentication/order"), ("DELETE", "/authentication/order"),
    ("PUT", "/authentication/providers/{name}"), ("DELETE", "/authentication/providers/{name}"),
}  # fmt: skip
OPERATORS = {("GET", "/integrations/{name}/dead-letters/{offset}")}
"""Routes with GET that a viewer may not call."""


def routes(services: Services) -> Iterator[tuple[str, str]]:
    """(method, path) of each route of the API."""
    schema = create_app(services).openapi()
    for path, methods in schema["paths"].items():
        if path.startswith(PREFIX):
            for method in methods:
                yield method.upper(), path.removeprefix(PREFIX)


def needed(method: str, path: str) -> UserRole:
    """The least role for a route."""
    if (method, path) in ADMINISTRATORS:
        return UserRole.ADMINISTRATOR
    if (method, path) in OPERATORS:
        return UserRole.OPERATOR
    return UserRole.VIEWER if method == "GET" or (method, path) in EVERYBODYS else UserRole.OPERATOR


@pytest.mark.parametrize("role", UserRole)
def test_each_role_on_each_route(role: UserRole, log_in: LogIn, services: Services) -> None:
    browser = log_in(role)
    seen = 0
    for method, path in routes(services):
        if (method, path) in OPEN or (method, path) == ("DELETE", "/session"):
            continue
        # An authorized request fails on its missing body or an unknown name instead.
        answer = browser.request(
            method, path.replace("{name}", "nobody").replace("{user}", role).replace("{node}", "gw1")
        )
        assert (answer.status_code == 403) is not role.includes(needed(method, path)), (
            method,
            path,
            answer.text,
        )
        assert answer.status_code != 401
        seen += 1
    assert seen > 30


def test_routes_require_authentication(nobody: TestClient, services: Services) -> None:
    for method, path in routes(services):
        if (method, path) not in OPEN:
            assert nobody.request(method, path).status_code == 401, (method, path)


def test_routes_with_special_access_exist(services: Services) -> None:
    assert set(routes(services)) >= OPEN | EVERYBODYS | ADMINISTRATORS | OPERATORS
