"""HTTP clients for an API with its own database."""

from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from admin.api.app import PREFIX, create_app
from admin.api.caller import CSRF_HEADER
from admin.api.services import Services
from admin.cluster.sinks import SinkUrls
from sluicemq.identity.database import open_database
from sluicemq.identity.roles import UserRole
from tests.admin.api.cluster import FakeCluster
from tests.admin.cluster.fakes import FakeParts
from tests.sluicemq.identity.hashing import cheap_hashes

PASSWORD = "a-long-password"

LogIn = Callable[[UserRole], TestClient]


@pytest.fixture
def cluster() -> FakeCluster:
    """Without users."""
    return FakeCluster()


@pytest.fixture
def services(identity_url: str, cluster: FakeCluster) -> Iterator[Services]:
    """Empty."""
    database = open_database(identity_url)
    yield Services(database, clients=cluster.services)
    database.close()


@pytest.fixture
def fakes(services: Services, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeParts]:
    """A fake cluster attached to the API."""
    monkeypatch.setattr("admin.share_entities.paused_if_allowed", lambda *_: nullcontext())
    fakes = FakeParts(SinkUrls(statistics=f"sqlite:///{tmp_path}/statistics.db"))
    services.cluster = fakes.cluster
    yield fakes
    fakes.cluster.close()


@pytest.fixture(scope="session")
def shared_app():
    """FastAPI needs half a second to prepare the routes."""
    return create_app(services=None)


@pytest.fixture
def app(shared_app, services):
    """The application, with this test's services."""
    shared_app.state.services = services
    return shared_app


@pytest.fixture
def nobody(app) -> TestClient:
    """Not logged in."""
    return TestClient(app, base_url=f"http://testserver{PREFIX}")


@pytest.fixture
def log_in(app, services: Services) -> LogIn:
    """Logs in with a cookie, as a user named after the role."""
    with cheap_hashes():
        services.users.add("first", PASSWORD)

    def log_in(role: UserRole) -> TestClient:
        with cheap_hashes():
            services.users.add(role, PASSWORD, role)
        client = TestClient(app, base_url=f"http://testserver{PREFIX}")
        answer = client.post("/session", json={"name": role, "password": PASSWORD})
        assert answer.status_code == 200, answer.text
        client.headers[CSRF_HEADER] = answer.json()["csrf_token"]
        return client

    return log_in


@pytest.fixture
def admin(log_in: LogIn) -> TestClient:
    """Logged in as an administrator."""
    return log_in(UserRole.ADMINISTRATOR)
