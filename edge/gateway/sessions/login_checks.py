"""Asks a session's owner about a CONNECT that would disturb another login on this node (I30).

A node closes a client id's older connection before it requests the session for the newer one, and a spooling edge
discards what it has kept of that session. If the owner then refused the newer one, the rightful client would have
been cut off, and its will published. So a CONNECT of another login waits here, and changes nothing, until the owner
has allowed it.
"""

import asyncio
import logging
import time
from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.connections.session_handle import new_connection_id
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.login import OF_ANOTHER_LOGIN
from sluicemq.contracts.session_event import LoginChecked, LoginCheckRequested
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

_LOG_SECONDS = 10.0


class _Check(NamedTuple):
    connection: Connection
    proceed: Callable[[], None]
    timeout: asyncio.TimerHandle


class LoginChecks:
    """The CONNECTs that wait for that answer."""

    def __init__(self, node: str, events: SessionEvents, counters: Counters) -> None:
        self._node = node
        self._events = events
        self._counters = counters
        self._checks: dict[str, _Check] = {}
        self._by_client: Counter[str] = Counter()
        self._throttle = LogThrottle(_LOG_SECONDS)

    def __contains__(self, client_id: str) -> bool:
        return client_id in self._by_client

    def ask(self, connection: Connection, proceed: Callable[[], None], seconds: float) -> None:
        """Call back if the owner allows the login. Without an answer in this time, the client is turned away."""
        check_id = new_connection_id()
        timeout = asyncio.get_running_loop().call_later(seconds, self._give_up, check_id)
        self._checks[check_id] = _Check(connection, proceed, timeout)
        self._by_client[connection.client_id] += 1
        request = LoginCheckRequested(self._node, check_id, connection.login, connection.host)
        self._events.send(connection.client_id, request)

    def answered(self, answer: LoginChecked) -> None:
        """Continue with the CONNECT, or refuse it."""
        if answer.connection not in self._checks:
            return
        connection, proceed, _ = self._remove(answer.connection)
        if connection.core.state is State.CLOSED:
            return
        if answer.is_allowed:
            proceed()
        else:
            self.note_refusal(connection)
            self._counters.refused += 1
            connection.reject(ReasonCode.NOT_AUTHORIZED)

    def note_refusal(self, connection: Connection) -> None:
        """Count and log that the owner has refused a login. The client only learns that it is not authorized."""
        connection.core.end_detail = OF_ANOTHER_LOGIN
        self._counters.sessions_refused += 1
        if self._throttle.allows(time.monotonic()):
            log.warning(
                "Refused client %r with %s: %s (%d such CONNECTs so far). If it is the same device, use `sluicemq"
                " sessions hand-over`. If not, give their credentials a mount point or a client id prefix",
                connection.client_id[:200],
                str(connection.login)[:400],
                OF_ANOTHER_LOGIN,
                self._counters.sessions_refused,
                extra={"client": connection.client_id},
            )

    def close(self) -> None:
        """Turn all waiting clients away."""
        for check_id in list(self._checks):
            self._give_up(check_id)

    def _give_up(self, check_id: str) -> None:
        self._remove(check_id).connection.turn_away()

    def _remove(self, check_id: str) -> _Check:
        check = self._checks.pop(check_id)
        check.timeout.cancel()
        client_id = check.connection.client_id
        self._by_client[client_id] -= 1
        if not self._by_client[client_id]:
            del self._by_client[client_id]
        return check
