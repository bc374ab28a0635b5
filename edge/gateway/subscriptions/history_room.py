"""Keeps a persistent session's earlier subscriptions small enough for its record (ADR 18).

A client that makes changes faster than they go is slowed. Once the history is full, its next change waits for room.
Only acknowledgements make room, so the change is refused if the client stops sending those.
"""

import asyncio
import logging
import time
from collections import Counter

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.history import PUBLISH_MS, Done, SubscriptionHistory, stored_bytes
from edge.gateway.subscriptions.change_effects import Versions, effects_of, held_versions, is_undone_with
from edge.gateway.subscriptions.registry import Registry
from edge.mqtt.states import State
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

_MAX_BYTES = 1_280 << 10  # with the largest portion of subscriptions, it still fits into a grant's record
_SLOWED_SHARE = 0.075  # of those; every change writes the whole history, so it should stay small
_LONGEST_DELAY = 5.0  # seconds for the answer to a change that fills the history
_CHECK_SECONDS = 1.0
_LOG_SECONDS = 10.0


class HistoryRoom:
    """For all connections of a node."""

    def __init__(self, registry: Registry, counters: Counters) -> None:
        self._registry = registry
        self._counters = counters
        self._oldest: dict[Connection, tuple[object, float]] = {}
        """For a client that has waited: the offset of its oldest unfinished delivery, and since when it is that."""
        self._revocations: Counter[Connection] = Counter()
        self._refusals_throttle = LogThrottle(_LOG_SECONDS)
        self._delays_throttle = LogThrottle(_LOG_SECONDS)

    def lacking(self, connection: Connection, wanted: Versions) -> list[str]:
        """The filters that cannot change to these versions now."""
        before = held_versions(self._registry, connection, wanted)
        return unfitting(self._registry, connection, before, wanted)

    def slow(self, connection: Connection, history: SubscriptionHistory, done: Done) -> None:
        """Call back after a delay that grows with the history, until its changes go as fast as they come."""
        excess = (history.size / _MAX_BYTES - _SLOWED_SHARE) / (1 - _SLOWED_SHARE)
        if excess > 0:
            self._log_delay(connection)
            asyncio.get_running_loop().call_later(_LONGEST_DELAY * min(excess, 1), done)
        else:
            done()

    async def wait(self, connection: Connection, wanted: Versions) -> None:
        """Wait until nothing is `lacking`, or there is no hope of that."""
        size = _size(connection)
        while size and self._may_wait(connection):
            self._log_delay(connection)
            await asyncio.sleep(_CHECK_SECONDS)
            has_shrunk = _size(connection) < size
            size = _size(connection)
            if has_shrunk and not self.lacking(connection, wanted):
                return

    def refuse(self, connection: Connection, wanted: Versions) -> list[str]:
        """The filters that are `lacking`. They are counted and logged as refused."""
        refused = self.lacking(connection, wanted)
        self._counters.subscriptions_over_quota += len(refused)
        if refused and self._refusals_throttle.allows(time.monotonic()):
            log.warning(
                "Refused a change of client %r to its subscription %r: its queued messages may predate too many"
                " others. It can try again once it has acknowledged those messages",
                connection.client_id[:200],
                refused[0][:80],
                extra={"client": connection.client_id},
            )
        return refused

    def hurry(self, connection: Connection) -> Done:
        """Let none of a client's changes wait until the result is called, because a revocation is behind them."""

        def done() -> None:
            self._revocations[connection] -= 1
            if not self._revocations[connection]:
                del self._revocations[connection]

        self._revocations[connection] += 1
        return done

    def leave(self, connection: Connection) -> None:
        """A connection has ended, and its last change has been applied."""
        self._oldest.pop(connection, None)

    def is_hurried(self, connection: Connection) -> bool:
        """Whether the end of its connection, or a revocation, is behind a client's changes."""
        core = connection.core
        return core.state is State.CLOSED or core.is_draining or connection in self._revocations

    def _log_delay(self, connection: Connection) -> None:
        if self._delays_throttle.allows(time.monotonic()):
            log.warning(
                "Slowing the subscription changes of client %r: its session keeps each one for two minutes, and"
                " until its queued messages are acknowledged. Many filters change faster in one packet",
                connection.client_id[:200],
                extra={"client": connection.client_id},
            )

    def _may_wait(self, connection: Connection) -> bool:
        core = connection.core
        if self.is_hurried(connection):
            return False
        oldest = next((delivery.message.tag for delivery in core.session.outbound.unfinished()), None)
        known, since = self._oldest.get(connection, (None, 0.0))
        if oldest is None or oldest != known:
            self._oldest[connection] = oldest, time.monotonic()
            return True
        return time.monotonic() - since < PUBLISH_MS / 1_000


def unfitting(registry: Registry, connection: Connection, before: Versions, after: Versions) -> list[str]:
    """The filters whose change a persistent session would have to keep, but has no room for."""
    room = _MAX_BYTES - _size(connection)
    if sum(stored_bytes(*version) for version in before.items()) <= room:
        return []
    history = connection.history
    filters = []
    for effect in effects_of(registry, connection, before, after):
        if effect.is_needed or (history is not None and is_undone_with(history, effect)):
            room -= stored_bytes(effect.filter, effect.before)
            if room < 0:
                filters.append(effect.filter)
    return filters


def has_plenty(connection: Connection) -> bool:
    """Whether its history is far from slowing the client."""
    return _size(connection) < _MAX_BYTES * _SLOWED_SHARE / 2


def _size(connection: Connection) -> int:
    return 0 if connection.history is None else connection.history.size
