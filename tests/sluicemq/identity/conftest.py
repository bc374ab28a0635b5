"""Identity database fixtures on SQLite, PostgreSQL and MariaDB."""

import os
from collections.abc import Callable, Iterator

import pytest

from sluicemq.identity.database import Database, open_database
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.sluicemq.clock import Clock
from tests.sluicemq.stores.servers import MARIADB, POSTGRESQL, StoreServer, running


@pytest.fixture(autouse=True)
def _without_the_bundle_of_public_authorities(monkeypatch):
    """Each HTTP client would spend a tenth of a second on parsing it."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)


@pytest.fixture
def clock() -> Clock:
    """The clock of `database` and `both`."""
    return Clock()


@pytest.fixture
def open_it(clock: Clock) -> Iterator[Callable[[str], Database]]:
    """Open databases, which are closed after the test."""
    opened: list[Database] = []

    def open_it(url: str) -> Database:
        opened.append(open_database(url, clock=clock))
        return opened[-1]

    yield open_it
    for database in opened:
        database.close()


@pytest.fixture
def database(identity_url: str, open_it: Callable[[str], Database]) -> Database:
    """An empty database."""
    return open_it(identity_url)


@pytest.fixture
def repository(database: Database) -> StoredCredentials:
    """The credentials of `database`."""
    return StoredCredentials(database)


@pytest.fixture(scope="session", params=["sqlite", POSTGRESQL, MARIADB])
def server(request: pytest.FixtureRequest) -> Iterator[StoreServer]:
    """Each kind of database server in turn."""
    with running(request.param) as server:
        yield server


@pytest.fixture
def both(server: StoreServer, open_it: Callable[[str], Database]) -> Database:
    """An empty database of each kind in turn."""
    return open_it(server.fresh()["url"])
