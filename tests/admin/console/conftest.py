"""A console process with a temporary database and a fake cluster."""

import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from admin.cli.administration import LISTENING
from sluicemq.identity.database import Database, open_database
from sluicemq.identity.roles import UserRole
from sluicemq.identity.users import Users
from tests.browser import Visitor

PASSWORD = "a-long-password"
ROOT = Path(__file__).parents[3]
# An installed package named `tests` would shadow a folder without __init__.py.
_SERVE = """
import sys, types
tests = sys.modules["tests"] = types.ModuleType("tests")
tests.__path__ = [sys.argv[1]]
from tests.admin.console.fake_console import main
main(*sys.argv[2:])
"""


@dataclass(frozen=True)
class Console:
    """A console's address and database."""

    url: str
    database: Database


@pytest.fixture(scope="module")
def console(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Console]:
    """A console without users, on a fake cluster."""
    folder = tmp_path_factory.mktemp("console")
    url = f"sqlite:///{folder}/identity.db"
    command = [sys.executable, "-c", _SERVE, str(ROOT / "tests"), url, f"sqlite:///{folder}/statistics.db"]
    command += getattr(request, "param", [])  # failures that the components report
    database = open_database(url)
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        try:
            mark, _, where = process.stdout.readline().partition(" ")
            assert mark == LISTENING
            yield Console(json.loads(where)["http"], database)
        finally:
            process.terminate()
            process.wait(60)
            database.close()


Visit = Callable[..., Visitor]


@pytest.fixture
def visit(browser, console: Console) -> Iterator[Visit]:
    """Opens the console in a browser, logged in with a role, or logged out for None."""
    visitors: list[Visitor] = []

    def visit(
        role: UserRole | None = UserRole.ADMINISTRATOR,
        place: str = "/",
        *,
        narrow: bool = False,
        dark: bool = False,
    ) -> Visitor:
        visitor = Visitor(browser, console.url, narrow=narrow, dark=dark)
        visitors.append(visitor)
        if role is not None:
            users = Users(console.database)
            for needed in (UserRole.ADMINISTRATOR, role):  # there is always one
                if needed not in {user.name for user in users.list()}:
                    users.add(needed, PASSWORD, needed)
            visitor.log_in(role, PASSWORD, place)
        return visitor

    yield visit
    for visitor in visitors:
        visitor.leave()
