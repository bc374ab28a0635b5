"""The identities of authenticated connections, and their expiry."""

import asyncio
import time
from collections.abc import Callable, Iterator
from functools import partial

from edge.gateway.access.credential_limits import CredentialLimits
from edge.gateway.access.deliveries import may_receive
from edge.gateway.access.identities import Identity
from edge.gateway.connections.connection import Connection
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.identity.rules import UNRESTRICTED

_LONGEST_WAIT = 3_600.0  # seconds between checks of the wall clock, which may be adjusted


class Admitted:
    """Maps each authenticated connection to its identity."""

    def __init__(self, drop_denied: Callable[[Connection], None]) -> None:
        """`drop_denied` ends the subscriptions that a connection's permissions no longer allow."""
        self.needs_recheck = False
        """Whether a connection was accepted on data that may have changed since it was read."""
        self.limits = CredentialLimits()
        self._drop_denied = drop_denied
        self._identities: dict[Connection, Identity] = {}
        self._timers: dict[Connection, asyncio.TimerHandle] = {}
        self._loop = asyncio.get_running_loop()

    def __iter__(self) -> Iterator[tuple[Connection, Identity]]:
        return iter(list(self._identities.items()))

    def get(self, connection: Connection) -> Identity | None:
        """A connection's identity."""
        return self._identities.get(connection)

    def add(self, connection: Connection, identity: Identity) -> None:
        """Record an authentication or re-authentication."""
        self.limits.apply(connection, identity, self._identities.get(connection))
        self._identities[connection] = identity
        self._forget_timer(connection)
        permissions = connection.permissions = identity.permissions
        if permissions is not None and identity.rules.subscribe is not None:
            connection.core.may_receive = partial(may_receive, connection, permissions)
        elif connection.core.may_receive is not None:  # it may hold a filter that reaches client events
            connection.core.may_receive = UNRESTRICTED.may_receive
        if identity.expires_at is not None:
            self._expire(connection, identity.expires_at)

    def change(self, connection: Connection, identity: Identity) -> None:
        """Apply new permissions, dropping the will and the subscriptions that they deny."""
        self.add(connection, identity)
        permissions = connection.permissions
        mount = connection.mount
        will = connection.will
        if permissions is not None and will is not None:
            own_topic = will.topic if mount is None else mount.own_topic(will.topic)
            if own_topic is None or permissions.publish(own_topic) is None:
                connection.will = None
        self._drop_denied(connection)

    def remove(self, connection: Connection) -> None:
        """Forget a connection that has ended."""
        if (identity := self._identities.pop(connection, None)) is not None:
            self.limits.release(connection, identity)
        connection.core.may_receive = (
            None  # It refers to the closed connection, which would keep that in memory.
        )
        self._forget_timer(connection)

    def end(self, connection: Connection, reason: ReasonCode) -> None:
        """Disconnect a client, or reject its pending CONNECT."""
        if connection.core.state is State.CONNECTED:
            connection.disconnect(reason)
        else:
            connection.reject(reason)

    def close(self) -> None:
        """Cancel the expiry timers."""
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()

    def _expire(self, connection: Connection, expires_at: float) -> None:
        left = expires_at - time.time()
        if left <= 0:
            self._timers.pop(connection, None)
            self.end(connection, ReasonCode.NOT_AUTHORIZED)
        else:
            self._timers[connection] = self._loop.call_later(
                min(left, _LONGEST_WAIT), self._expire, connection, expires_at
            )

    def _forget_timer(self, connection: Connection) -> None:
        if (timer := self._timers.pop(connection, None)) is not None:
            timer.cancel()
