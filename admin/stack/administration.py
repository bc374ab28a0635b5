"""Runs `sluicemq admin`, the web console and HTTP API, as a component of the stack."""

import sys
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from importlib.util import find_spec

from admin.errors import UsageError
from admin.stack.child_call import call_in_child
from admin.stack.ports import free_ports, require_free
from admin.stack.supervisor import Part
from sluicemq.telemetry.addresses import address_text
lazy from sluicemq.identity.database import open_database
lazy from sluicemq.identity.errors import DatabaseVersionError, IdentityError
lazy from sluicemq.identity.users import Users

STARTED = "LISTENING"
"""Printed, followed by JSON, when the server accepts connections."""
_NEEDED = ("fastapi", "nicegui", "uvicorn")


@dataclass(frozen=True)
class Administration:
    """The admin server's address, and the database that it shares with the gateways."""

    host: str
    port: int
    database: str
    """URL of the identity database."""
    has_users: bool = False
    """Whether anyone could log in when the stack started."""

    @property
    def url(self) -> str:
        """The server's base URL."""
        return f"http://{self._address}"

    @property
    def _address(self) -> str:
        return address_text(self.host, self.port)

    def part(self, kafka: str, urls: Mapping[str, str | None]) -> Part:
        """Describe the server's process.

        Args:
            kafka: Bootstrap servers.
            urls: Store URLs by environment variable; None for a store that is not used.
        """
        command = [sys.executable, "-m", "sluicemq", "admin", "--listen", self._address, "--kafka", kafka]
        # URLs may contain passwords, so keep them off the command line.
        environment = {"PYTHONUNBUFFERED": "1", "SLUICEMQ_DATABASE": self.database}
        environment |= {name: url for name, url in urls.items() if url is not None}
        return Part("admin", command, milestones=(STARTED,), environment=environment)


def can_administrate() -> bool:
    """Whether the `admin` extra is installed."""
    return all(find_spec(name) for name in _NEEDED)


def administration_at(host: str, port: int, database: str) -> Administration:
    """Check the admin server's port and database; port 0 picks a free one.

    Raises:
        UsageError: The port is in use, or the database cannot be opened.
    """
    if port:
        require_free(host, port, "--admin-port")
    has_users = call_in_child(_has_users, database)
    return Administration(host, port or free_ports(1)[0], database, has_users)


def _has_users(url: str) -> bool:
    try:
        with closing(open_database(url)) as database:
            return Users(database).count() > 0
    except DatabaseVersionError:  # the stack upgrades it later, and the server then says if it has none
        return True
    except IdentityError as error:
        raise UsageError(f"{error}.") from error
