"""Applies the limits of stored credentials to this node's connections."""

import asyncio
from itertools import islice

from edge.gateway.access.identities import Identity
from edge.gateway.connections.connection import Connection
from edge.gateway.limits.keyed_rates import KeyedRates
from sluicemq.configuration.rates import parse_windows


class CredentialLimits:
    """Counts client ids, not sockets, so that a client can always replace its own dead connection."""

    def __init__(self) -> None:
        # By credentials and client id, oldest first. Also without a limit, because one may be set later.
        self._clients: dict[int, dict[str, list[Connection]]] = {}
        self._rates: dict[str, KeyedRates] = {}
        self._loop = asyncio.get_running_loop()

    def has_room(self, identity: Identity) -> bool:
        """Whether its credentials allow this client to connect."""
        if identity.credentials_id is None or identity.limits.connections is None:
            return True
        clients = self._clients.get(identity.credentials_id, {})
        return identity.client_id in clients or len(clients) < identity.limits.connections

    def above(self, credentials_id: int, limit: int) -> list[Connection]:
        """The connections of all but the oldest `limit` clients."""
        newest = islice(self._clients.get(credentials_id, {}).values(), limit, None)
        return [connection for connections in newest for connection in connections]

    def apply(self, connection: Connection, identity: Identity, before: Identity | None) -> None:
        """Count a connection and set its limits; `before` is the identity that it had."""
        if before is None and identity.credentials_id is None:
            return
        if before is None or before.credentials_id != identity.credentials_id:
            if before is not None:
                self.release(connection, before)
            if identity.credentials_id is not None:
                clients = self._clients.setdefault(identity.credentials_id, {})
                clients.setdefault(identity.client_id, []).append(connection)
        connection.max_subscriptions = identity.limits.subscriptions
        connection.own_rate = None
        if rate := identity.limits.publish_rate:
            if rate not in self._rates:
                self._rates[rate] = KeyedRates(parse_windows(rate))
            connection.own_rate = self._rates[rate].of(_rate_key(identity), self._loop.time())
        connection.combine_rates()

    def release(self, connection: Connection, identity: Identity) -> None:
        """Stop counting a connection. Its rate is kept, so that reconnecting does not reset it."""
        if rate := identity.limits.publish_rate:
            self._rates[rate].keep(_rate_key(identity), self._loop.time())
        if identity.credentials_id is None:
            return
        clients = self._clients[identity.credentials_id]
        clients[identity.client_id].remove(connection)
        if not clients[identity.client_id]:
            del clients[identity.client_id]
        if not clients:
            del self._clients[identity.credentials_id]


def _rate_key(identity: Identity) -> str:
    return f"{identity.credentials_id}/{identity.client_id}"
