"""Lets a spooling edge start while its identity database is unreachable.

Providers and blocks are stored there, so every CONNECT is rejected until they are loaded.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from edge.gateway.access.access import Access, load_providers
from edge.gateway.access.authenticator import Accept
from edge.gateway.connections.connection import Connection
from edge.gateway.threads import to_daemon_thread
from edge.mqtt.events import AuthReceived, ConnectReceived
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.state_record import Authentication
from sluicemq.identity.errors import DatabaseUnavailableError, DatabaseVersionError, IdentityError
from sluicemq.telemetry.background import watched
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.health import Check, Failure

log = logging.getLogger(__name__)

_WAIT = 2.0  # seconds that starting and stopping wait for the database
_RETRY = 1.0  # seconds
_UNKNOWN = Authentication(("unknown",))  # no provider at all would mean that everybody is accepted


class RetriedAccess:
    """Takes the arguments of `open_access`, and has the methods of `Access`."""

    def __init__(
        self,
        url: str,
        counters: Counters,
        timeout: float,
        accept: Accept,
        drop_denied: Callable[[Connection], None],
    ) -> None:
        self._url = url
        self._counters = counters
        self._create = partial(
            Access, counters=counters, timeout=timeout, accept=accept, drop_denied=drop_denied
        )
        self._access: Access | None = None
        self._error: IdentityError | None = None
        self._opening: asyncio.Task[None] | None = None

    @property
    def in_force(self) -> Authentication:
        """How clients are authenticated; unknown until the database has answered."""
        return _UNKNOWN if self._access is None else self._access.in_force

    @property
    def checks(self) -> dict[str, Check]:
        """The node is not ready while it rejects everybody."""
        return {"identity": self._failure}

    def _failure(self) -> Failure | None:
        return (
            None
            if self._access
            else Failure(str(self._error or "the identity database has not answered yet"))
        )

    async def start(self, link: Link | None = None) -> None:
        """Wait briefly for the database, and keep trying afterwards. Raises `IdentityError` for a wrong setting."""
        self._opening = asyncio.create_task(self._keep_trying(link))
        if (await asyncio.wait([self._opening], timeout=_WAIT))[0]:
            self._opening.result()
        elif self._error is not None and not isinstance(self._error, DatabaseUnavailableError):
            raise self._error
        watched(self._opening)

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """Authenticate a client, or reject it while the database is unavailable."""
        if self._access is None:
            self._counters.refused += 1
            connection.reject(ReasonCode.SERVER_UNAVAILABLE)
        else:
            self._access.connect(connection, event)

    def auth_received(self, connection: Connection, event: AuthReceived) -> None:
        """Continue an enhanced authentication."""
        if self._access is not None:
            self._access.auth_received(connection, event)

    def ended(self, connection: Connection) -> None:
        """Forget a connection."""
        if self._access is not None:
            self._access.ended(connection)

    async def close(self) -> None:
        """Stop trying to open the database, and close it."""
        if self._opening is not None:
            self._opening.cancel()
        if self._access is not None:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._access.close(), _WAIT)

    async def _keep_trying(self, link: Link | None) -> None:
        while self._access is None:
            try:
                self._access = await self._open(link)
            except DatabaseVersionError:  # no outage, so the edge exits
                raise
            except IdentityError as error:
                if str(error) != str(self._error):
                    log.warning("Rejecting all clients until the identity database is loaded: %s", error)
                self._error = error
                await asyncio.sleep(_RETRY)

    async def _open(self, link: Link | None) -> Access:
        chain, database, chains = await to_daemon_thread(partial(load_providers, self._url))
        access = self._create(chain, database, chains=chains)
        try:
            await access.start(link)
        except BaseException:
            await access.close()
            raise
        return access
