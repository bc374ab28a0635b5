"""Attaches rate limits to accepted connections."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from edge.gateway.limits.keyed_rates import KeyedRates
from edge.gateway.limits.outflow import Outflow
from edge.gateway.limits.rate import Rate
from edge.gateway.limits.settings import LimitSettings
from sluicemq.configuration.rates import Window
from sluicemq.contracts.session_event import DEVICE

if TYPE_CHECKING:
    from edge.gateway.connections.connection import Connection


class ClientRates:
    """Limits belong to a client id, so reconnecting does not reset them."""

    def __init__(self, settings: LimitSettings) -> None:
        self._incoming = _keyed(settings.incoming_rate)
        self._outgoing = _keyed(settings.outgoing_rate)
        self._stored = _keyed(settings.stored_rate)
        windows = settings.total_rate
        self._total = Rate(windows) if windows else None
        self._loop = asyncio.get_running_loop()

    def accepted(self, connection: Connection) -> None:
        """Attach the limits, before any packet after the CONNECT is handled."""
        now = self._loop.time()
        total = self._total
        client_id = connection.client_id
        connection.total_rate = total
        if self._incoming is not None:
            connection.client_rate = self._incoming.of(client_id, now)
        connection.combine_rates()
        rates: tuple[Rate, ...] = ()
        if self._outgoing is not None:
            rates = (self._outgoing.of(client_id, now),)
        reliable = rates
        if self._stored is not None and _is_persistent_device(connection):
            reliable = (*rates, self._stored.of(client_id, now))
        if reliable or total is not None:
            connection.outflow = Outflow(connection, rates, reliable, total)
            connection.core.pace(connection.outflow)

    def ended(self, connection: Connection) -> None:
        """Keep a closed connection's limits for a reconnect."""
        if connection.outflow is not None:
            connection.outflow.close()
        now = self._loop.time()
        for rates in (self._incoming, self._outgoing, self._stored):
            if rates is not None:
                rates.keep(connection.client_id, now)


def _keyed(windows: Sequence[Window]) -> KeyedRates | None:
    return KeyedRates(windows) if windows else None


def _is_persistent_device(connection: Connection) -> bool:
    return (
        connection.is_persistent and connection.handle is not None and connection.handle.client_type == DEVICE
    )


def open_rates(settings: LimitSettings) -> ClientRates | None:
    """None if no message rate is limited."""
    windows = (settings.incoming_rate, settings.outgoing_rate, settings.stored_rate, settings.total_rate)
    return ClientRates(settings) if any(windows) else None
