"""The facade of the access package. A node without providers and without an identity database does not load it."""

import asyncio
import logging
from collections.abc import Callable

from edge.gateway.access.admitted import Admitted
from edge.gateway.access.authenticator import Accept, Authenticator, Entry
from edge.gateway.access.chains import Chains, described
from edge.gateway.access.identity_watcher import IdentityWatcher
from edge.gateway.access.rejected_clients import RejectedClients
from edge.gateway.connections.connection import Connection
from edge.mqtt.events import AuthReceived, ConnectReceived
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.state_record import Authentication
from sluicemq.identity.chain import Chain
from sluicemq.identity.database import Database, open_database
from sluicemq.identity.engine import is_new, location
from sluicemq.identity.settings import load_settings
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.stored_providers import StoredProviders
from sluicemq.identity.unauthorized import UnauthorizedClients
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.health import Check

_NO_PROVIDERS = Authentication()


class Access:
    """Authenticates clients and keeps their permissions current."""

    def __init__(
        self,
        chain: Chain,
        database: Database | None,
        counters: Counters,
        timeout: float,
        accept: Accept,
        drop_denied: Callable[[Connection], None],
        chains: Chains | None = None,
        in_force: Authentication = _NO_PROVIDERS,
    ) -> None:
        """Connect the components.

        Args:
            chain: The initial providers.
            database: Watched for changed rules and blocks; `close` closes it.
            counters: The node's.
            timeout: Seconds for an authentication.
            accept: Receives authenticated CONNECTs.
            drop_denied: Ends the subscriptions that a connection's permissions no longer allow.
            chains: Rebuilds the chain when the database changes; None if it is fixed.
            in_force: Describes a fixed chain.
        """
        self._chains = chains
        self._in_force = in_force
        self._database = database
        self._admitted = Admitted(drop_denied)
        self._rejected: RejectedClients | None = None
        self._watching: IdentityWatcher | None = None
        if database is not None:
            self._rejected = RejectedClients(UnauthorizedClients(database).record)
        self._authenticator = Authenticator(
            Entry(chain, self._admitted, counters, accept, timeout, self._rejected)
        )
        if database is not None:
            self._watching = IdentityWatcher(database, chains, self._admitted, self._authenticator)

    @property
    def in_force(self) -> Authentication:
        """The active providers, for status reports."""
        return self._in_force if self._chains is None else self._chains.in_force

    @property
    def checks(self) -> dict[str, Check]:
        """No readiness checks: the providers are loaded before the node listens."""
        return {}

    async def start(self, link: Link | None = None) -> None:
        """Load the block list, and learn of other nodes' tenants through `link`. Call it before accepting clients.

        Raises:
            DatabaseUnavailableError: The database does not answer.
        """
        if self._watching is not None:
            await self._watching.start()
        if link is not None:
            self._authenticator.tenants.follow(link)

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """Authenticate a CONNECT."""
        self._authenticator.connect(connection, event)

    def auth_received(self, connection: Connection, event: AuthReceived) -> None:
        """Handle an AUTH: a response to a challenge, or the start of a re-authentication."""
        self._authenticator.enhanced.received(connection, event)

    def ended(self, connection: Connection) -> None:
        """Forget a connection."""
        self._authenticator.ended(connection)

    async def close(self) -> None:
        """Stop authenticating, record the last rejections, and close the database."""
        await self._authenticator.close()
        if self._watching is not None:
            await self._watching.stop()
        self._admitted.close()
        if self._rejected is not None:
            await self._rejected.close()
        if self._database is not None:
            await asyncio.to_thread(self._database.close)


def open_access(
    database_url: str | None,
    counters: Counters,
    timeout: float,
    accept: Accept,
    drop_denied: Callable[[Connection], None],
) -> Access:
    """Create `Access` with the providers that the environment or the database configures.

    Raises:
        InvalidError: A provider's setting is wrong, or one needs a database.
        DatabaseUrlError, DatabaseUnavailableError: There is no such database, or it does not answer.
    """
    if database_url is None:
        settings = load_settings()
        return Access(
            settings.chain(), None, counters, timeout, accept, drop_denied, in_force=described(settings)
        )
    chain, database, chains = load_providers(database_url)
    return Access(chain, database, counters, timeout, accept, drop_denied, chains)


def load_providers(database_url: str) -> tuple[Chain, Database, Chains]:
    """Open the database and build the first chain. Blocks, and raises as `open_access`."""
    was_missing = is_new(database_url)
    database = open_database(database_url)
    if was_missing:  # the URL may be mistyped
        logging.getLogger(__name__).warning("Created a new identity database at %s", location(database_url))
    try:
        chains = Chains(StoredProviders(database), StoredCredentials(database))
        chain = chains.first()
    except BaseException:
        database.close()
        raise
    return chain, database, chains
