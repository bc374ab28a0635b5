"""Moves each connection through the phases of its `SessionHandle`.

Only the session owner's grant accepts a client. Of two connections with one client id on this node, the older ends
first, so the owner sees its `ConnectionEnded` before the newer one's `ConnectRequested`.
"""

import asyncio
import logging
import time
from dataclasses import replace
from functools import partial
from typing import Protocol

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.connections.session_handle import Phase, SessionHandle
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.persistent_sessions import PersistentSessions
from edge.gateway.matching.history import SubscriptionHistory
from edge.gateway.monitoring.client_details import reason_name
from edge.gateway.sessions.awaited_ends import AwaitedEnds
from edge.gateway.sessions.connect_policy import ConnectPolicy
from edge.gateway.sessions.login_checks import LoginChecks
from edge.mqtt.events import ConnectionEnded, ConnectReceived
from edge.mqtt.inflight import Session
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.integration_session import CLIENT_ID_PREFIX, CONNACK_PROPERTY
from sluicemq.contracts.link.port import Done
from sluicemq.contracts.login import OF_ANOTHER_LOGIN, Login
from sluicemq.contracts.presence_record import NODE_LOST
from sluicemq.contracts.session_event import ConnectionEnded as Ended
from sluicemq.contracts.session_event import (
    ConnectRequested,
    DisconnectWanted,
    Granted,
    Rejected,
    StoredHistory,
)
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.timeouts import round_trip

log = logging.getLogger(__name__)

GRANT_TIMEOUT = 30.0
"""Seconds that a CONNECT waits for the owner before its connection is closed."""
_GRANT_ROUND_TRIPS = 20  # by which a slow Kafka extends that
_STALLED = 3.0  # seconds without progress after which a remote link counts as stalled
_ENDS_AT_ONCE = 200  # at a stop: about 30 ms of the event loop
_SWEEP = 1.0  # seconds between checks of the waiting CONNECTs
_OVERTAKEN = 1.0  # seconds; CONNECTs that arrive closer together take effect in the order of their turns
_TEMPORARY = frozenset(
    {
        ReasonCode.SERVER_UNAVAILABLE,
        ReasonCode.SERVER_BUSY,
        ReasonCode.SERVER_SHUTTING_DOWN,
        ReasonCode.USE_ANOTHER_SERVER,
    }
)
# A rejected login, a takeover, a timeout or a shutdown also has a failing code, but breaks no rule of MQTT.
_VIOLATIONS = frozenset(
    {
        ReasonCode.MALFORMED_PACKET,
        ReasonCode.PROTOCOL_ERROR,
        ReasonCode.UNSUPPORTED_PROTOCOL_VERSION,
        ReasonCode.CLIENT_IDENTIFIER_NOT_VALID,
        ReasonCode.TOPIC_FILTER_INVALID,
        ReasonCode.TOPIC_NAME_INVALID,
        ReasonCode.RECEIVE_MAXIMUM_EXCEEDED,
        ReasonCode.TOPIC_ALIAS_INVALID,
        ReasonCode.PACKET_TOO_LARGE,
        ReasonCode.PAYLOAD_FORMAT_INVALID,
        ReasonCode.RETAIN_NOT_SUPPORTED,
        ReasonCode.QOS_NOT_SUPPORTED,
    }
)


class Spooling(Protocol):
    """The steps that a spooling edge takes differently (provisional/clients.py)."""

    @property
    def is_congested(self) -> bool:
        """Whether to turn a CONNECT away."""

    @property
    def is_online(self) -> bool:
        """Whether session owners can be asked."""

    def keeps_for_another(self, client_id: str, login: Login) -> bool:
        """Whether the edge knows this client id's persistent session as that of another login."""

    def may_request(self, client_id: str) -> bool:
        """Whether a client's next connection may ask its owner now."""

    def sending(self, handle: SessionHandle, event: ConnectRequested | Ended) -> Done | None:
        """An event is about to be sent. Returns its callback."""

    def accept(self, handle: SessionHandle, session: Session | None) -> None:
        """Send the CONNACK of a resumed session, unless the client has it already."""

    def draining(self, handle: SessionHandle) -> None:
        """A superseded connection will close after its backlog."""

    def disconnect(self, connection: Connection, reason: ReasonCode) -> None:
        """Close a connection that has its CONNACK."""


class Clients:
    """The session lifecycle of this node's connections."""

    def __init__(
        self,
        context: EdgeContext,
        registry: ConnectionRegistry,
        events: SessionEvents,
        delivery: PersistentSessions,
        spooling: Spooling | None = None,
    ) -> None:
        self._node = context.config.node
        self._context = context
        self._counters = context.counters
        self._link = context.link
        self._registry = registry
        self._events = events
        self._delivery = delivery
        self._spooling = spooling
        self.awaited_ends = AwaitedEnds()
        self._awaits_every_end = context.config.presence and not context.link.is_remote
        self._policy = ConnectPolicy(context)
        self._login_checks = LoginChecks(self._node, events, self._counters)
        self.login_checked = self._login_checks.answered
        self._waiting_since: dict[SessionHandle, float] = {}
        self._loop = asyncio.get_running_loop()
        self._round_trip = round_trip(context.config.connection)
        self._sweeper: asyncio.TimerHandle | None = None
        self._emptied = asyncio.Event()

    # from connections

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """Request the session of an authenticated client."""
        if self._is_congested():
            connection.turn_away()
            return
        handle = self._policy.apply(connection, event.packet)
        if isinstance(handle, ReasonCode):
            self._reject(connection, handle)
            return
        handle.connected_at = connection.connect_sent_at or handle.connected_at
        spooling = self._spooling
        is_kept_for_another = spooling is not None and spooling.keeps_for_another(
            handle.client_id, connection.login
        )
        can_ask = spooling is None or spooling.is_online
        if can_ask and (is_kept_for_another or self._meets_another_login(connection)):
            self._login_checks.ask(
                connection, partial(self._enqueue, connection, handle), self._grant_timeout
            )
        elif is_kept_for_another:
            connection.core.end_detail = f"{OF_ANOTHER_LOGIN}, as far as this offline edge knows"
            connection.turn_away()  # it may have been handed over
        else:
            self._enqueue(connection, handle)

    def _meets_another_login(self, connection: Connection) -> bool:
        """Also behind a CONNECT that is being checked, which this one must not overtake."""
        others = self._registry.queue(connection.client_id)
        if any(self._registry[other].login != connection.login for other in others):
            return True
        return connection.client_id in self._login_checks

    def _enqueue(self, connection: Connection, handle: SessionHandle) -> None:
        others = self._registry.queue(handle.client_id)
        if others and _is_superseded(connection, handle, others[-1]):
            connection.turn_away()
            return
        connection.core.keep_connect()  # It changes the session, even if the client closes before CONNACK (I15).
        if others:
            self._take_over(others[-1])
        self._registry.add(connection, handle)
        self._waiting_since[handle] = self._loop.time()
        if self._sweeper is None:
            self._sweeper = self._loop.call_later(_SWEEP, self._sweep)
        self.request_next(handle.client_id)

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:
        """Release the session once the connection's writes are durable."""
        if event.reason_code in _VIOLATIONS:
            self._counters.protocol_errors += 1
        handle = connection.handle
        if handle is None:
            return
        if handle.phase is Phase.HELD:
            self.remove(handle)
        elif handle.phase is Phase.REQUESTED:
            self.release(handle, None)
        elif handle.phase is Phase.CONNECTED:
            handle.end_reason = end_reason(connection, event)
            self._leave(handle, event.will_wanted)

    # from session owners

    def granted(self, answer: Granted) -> None:
        """Resume the session and accept the client, unless it has left."""
        handle = self.find(answer.connection)
        if handle is None or handle.phase is not Phase.REQUESTED:
            return
        if answer.is_partial:
            handle.subscriptions += answer.subscriptions
            return
        if handle.subscriptions:
            answer = replace(answer, subscriptions=(*handle.subscriptions, *answer.subscriptions))
            handle.subscriptions = ()
        self.stop_waiting(handle)
        handle.enter(Phase.CONNECTED)
        handle.session_present = answer.session_present
        handle.packet_ids = answer.packet_ids
        handle.granted_at_ms = answer.at_ms
        handle.announced = answer.announced
        handle.sent = None if answer.is_sent_unknown or answer.sent else ()
        if answer.session_present:
            handle.is_persistent = True  # its queue is served even if the expiry is now 0
        if answer.history is not None and answer.history.changes:
            self._registry[handle].history = SubscriptionHistory(answer.history)
        self._delivery.resume(self._registry[handle], answer, partial(self._accept, handle))

    def rejected(self, answer: Rejected) -> None:
        """Reject the client."""
        handle = self.find(answer.connection)
        if handle is None or handle.phase is not Phase.REQUESTED:
            return
        connection = self._registry[handle]
        if answer.wants_repeat and (handle.is_provisional or not _has_left_bare(connection)):
            self._events.send(handle.client_id, self._request_of(handle, may_repeat=False))
            return
        if answer.reason_code == ReasonCode.NOT_AUTHORIZED:
            self._login_checks.note_refusal(connection)
        if not self._link.is_remote:  # a remote edge reports the end of every connection
            self.remove(handle)
        self._reject(connection, ReasonCode(answer.reason_code))

    def disconnect_wanted(self, wanted: DisconnectWanted) -> None:
        """End a connection. A `ConnectionEnded` always follows, which also lifts a fence."""
        handle = self.find(wanted.connection)
        if handle is None:
            ended = Ended(self._node, self._context.incarnation, wanted.connection, None, epoch_ms())
            self._events.send(wanted.client_id, ended)
            return
        if wanted.is_lost:
            self._registry[handle].is_fenced = True
        if wanted.reason_code == ReasonCode.ADMINISTRATIVE_ACTION:
            self.end(handle, ReasonCode.ADMINISTRATIVE_ACTION)
        else:
            self._take_over(handle)

    # from the node

    def fence_all(self) -> None:
        """End all granted connections, because their sessions may have moved."""
        granted = [handle for handle in self.handles() if handle not in self._waiting_since]
        for handle in granted:  # first: ending one connection may flush the publishes of others
            self._registry[handle].is_fenced = True
        for handle in granted:
            self.end(handle, ReasonCode.SERVER_BUSY)

    def send_away(self, connection: Connection) -> None:
        """End a connection, and tell the client to use another node."""
        if connection.handle is not None:
            self.end(connection.handle, ReasonCode.USE_ANOTHER_SERVER)

    async def close(self, seconds: float) -> None:
        """Disconnect all clients, and wait this long at most until their ends are reported."""
        if self._sweeper:
            self._sweeper.cancel()
        self._login_checks.close()
        for count, handle in enumerate(self.handles(), 1):
            self.end(handle, ReasonCode.SERVER_SHUTTING_DOWN)
            if not count % _ENDS_AT_ONCE:
                await asyncio.sleep(0)
        if self._registry:
            self._emptied.clear()
            try:
                await asyncio.wait_for(self._emptied.wait(), seconds)
            except TimeoutError:
                log.warning("Stopping with %d sessions that their owners must release", len(self._registry))

    # steps, which a spooling edge takes too

    def find(self, connection_id: str) -> SessionHandle | None:
        """A connection's handle, unless it is over."""
        connection = self._registry.get(connection_id)
        return None if connection is None else connection.handle

    def handles(self) -> list[SessionHandle]:
        """All that are not over."""
        return [connection.handle for connection in self._registry if connection.handle is not None]

    def is_waiting(self, handle: SessionHandle) -> bool:
        """Whether its CONNECT has neither a grant nor a CONNACK yet."""
        return handle in self._waiting_since

    def stop_waiting(self, handle: SessionHandle) -> None:
        """Its CONNECT no longer times out."""
        self._waiting_since.pop(handle, None)

    def request_next(self, client_id: str) -> None:
        """Ask the owner for the session of a client's oldest connection, if that is held."""
        if self._spooling is not None and not self._spooling.may_request(client_id):
            return
        queue = self._registry.queue(client_id)
        if not queue or (handle := queue[0]).phase is not Phase.HELD:
            return
        handle.enter(Phase.REQUESTED)
        self._send(handle, self._request_of(handle, may_repeat=True))

    def _request_of(self, handle: SessionHandle, *, may_repeat: bool) -> ConnectRequested:
        connection = self._registry[handle]
        return ConnectRequested(
            self._node,
            self._context.incarnation,
            handle.id,
            handle.clean_start,
            handle.expiry,
            connection.core.version,
            handle.client_type,
            epoch_ms(),
            handle.warning,
            connection.user_name,
            connection.host,
            connection.keep_alive,
            connection.will,
            connected_at_ms=self._connected_at_ms(handle),
            credentials=connection.login.credentials,
            subject=connection.login.subject,
            is_stranger=handle.client_id.startswith(CLIENT_ID_PREFIX)
            and (handle.clean_start or not handle.is_integration),
            may_repeat=may_repeat,
        )

    def send_connack(self, handle: SessionHandle, session: Session | None) -> None:
        """Accept the client."""
        connection = self._registry[handle]
        self._counters.connects += 1
        is_shortened = handle.requested_expiry and handle.expiry != handle.requested_expiry
        connection.core.accept(
            handle.session_present,
            connection.own_id if handle.is_assigned else None,
            session=session,
            is_persistent=handle.is_persistent,
            properties=Properties(
                authentication_data=connection.authentication_data,
                session_expiry_interval=handle.expiry if is_shortened else None,  # [MQTT-3.2.2-21]
                user_properties=(CONNACK_PROPERTY,) if handle.is_integration else (),
            ),
            now=self._loop.time(),
        )
        connection.accepted()

    def end(self, handle: SessionHandle, reason: ReasonCode) -> None:
        """End a connection in any phase."""
        if (connection := self._registry.get(handle.id)) is None:
            return
        if self._spooling is not None and connection.core.state is State.CONNECTED:
            self._spooling.disconnect(connection, reason)
        elif handle.phase in (Phase.HELD, Phase.REQUESTED) and reason in _TEMPORARY:
            connection.turn_away()
        elif handle.phase in (Phase.HELD, Phase.REQUESTED):
            connection.reject(reason)
        elif handle.phase is Phase.CONNECTED:
            connection.disconnect(reason)  # [MQTT-3.1.4-3]

    def release(self, handle: SessionHandle, expiry: int | None) -> None:
        """Tell the owner that a connection has ended, and remove it. An `expiry` of None withdraws its CONNECT."""
        ended = Ended(
            self._node,
            self._context.incarnation,
            handle.id,
            expiry,
            epoch_ms(),
            sent=handle.sent or (),
            is_will_left=self._registry[handle].is_will_triggered,
            is_unfed=handle.sent is None,
            is_sent_partial=handle.is_sent_partial,
            history=_stored_history(self._registry[handle]),
            reason=handle.end_reason,
            queue_floor=handle.queue_floor,
        )
        self._send(handle, ended)
        self.remove(handle)

    def remove(self, handle: SessionHandle) -> None:
        """Forget a connection, which lets the client's next one proceed."""
        handle.enter(Phase.OVER)
        self.stop_waiting(handle)
        self._registry.remove(handle)
        self.request_next(handle.client_id)
        if not self._registry:
            self._emptied.set()

    # connecting

    def _is_congested(self) -> bool:
        """Whether each retry of a client would add to a queue that does not move (I1)."""
        return (
            self._link.stalled_for > GRANT_TIMEOUT if self._spooling is None else self._spooling.is_congested
        )

    def _connected_at_ms(self, handle: SessionHandle) -> int:
        """So that the owner rejects a CONNECT that has waited while its client connected elsewhere; 0 for now."""
        if self._link.is_remote:
            return self._context.clock.epoch_ms(handle.connected_at)
        waited = time.monotonic() - handle.connected_at
        return epoch_ms() - round(1_000 * waited) if waited > _OVERTAKEN else 0

    def _send(self, handle: SessionHandle, event: ConnectRequested | Ended) -> None:
        if self._spooling is not None:
            done = self._spooling.sending(handle, event)
        else:
            is_awaited = isinstance(event, Ended) and (event.is_will_left or self._awaits_every_end)
            done = self.awaited_ends.sending() if is_awaited else None
        self._events.send(handle.client_id, event, done)

    @property
    def _grant_timeout(self) -> float:
        return self._round_trip.limit(GRANT_TIMEOUT, _GRANT_ROUND_TRIPS)

    def _sweep(self) -> None:
        oldest = self._loop.time() - self._grant_timeout
        is_stalled = self._link.is_remote and self._link.stalled_for > self._round_trip.limit(_STALLED)
        for connection, since in [(self._registry[handle], at) for handle, at in self._waiting_since.items()]:
            # A client that has left may be at another node by now; its late CONNECT must not take that over (I14).
            has_left = is_stalled and _has_left_bare(connection)
            if (since < oldest or has_left) and connection.handle is not None:
                self.end(connection.handle, ReasonCode.SERVER_UNAVAILABLE)
        self._sweeper = self._loop.call_later(_SWEEP, self._sweep) if self._waiting_since else None

    def _reject(self, connection: Connection, reason: ReasonCode) -> None:
        if connection.handle is not None and connection.handle.is_provisional:  # it has its CONNACK
            self.end(connection.handle, reason)
        else:
            self._counters.refused += 1
            connection.reject(reason)

    def _accept(self, handle: SessionHandle, session: Session | None) -> None:
        if handle.phase is not Phase.CONNECTED:  # it has left while its session was loading
            return
        if self._spooling is None:
            self.send_connack(handle, session)
        else:
            self._spooling.accept(handle, session)

    # ending

    def _take_over(self, handle: SessionHandle) -> None:
        """End a superseded connection, after the packets that it has already sent (I15)."""
        connection = self._registry[handle]
        if connection.is_fenced or not connection.core.has_pending_input:
            if handle.phase is Phase.CONNECTED:
                self._counters.takeovers += 1
            self.end(handle, ReasonCode.SESSION_TAKEN_OVER)
        else:
            if not connection.core.is_draining:
                self._counters.takeovers += 1
            connection.disconnect_after_backlog(ReasonCode.SESSION_TAKEN_OVER)
        if self._spooling is not None and connection.core.is_draining:
            self._spooling.draining(handle)

    def _leave(self, handle: SessionHandle, will_wanted: bool) -> None:
        connection = self._registry[handle]
        handle.enter(Phase.ENDING)
        connection.is_will_triggered = will_wanted and connection.will is not None
        unwritten = {"acknowledgements", "subscriptions", "publishes"}

        def written(records: str) -> None:
            unwritten.remove(records)
            if not unwritten:
                self.release(handle, handle.expiry)

        def published() -> None:
            connection.settled = None
            written("publishes")

        if not handle.is_persistent and handle.clean_queue is None:
            written("acknowledgements")
        elif (sent := self._delivery.detach(connection, partial(written, "acknowledgements"))) is not None:
            handle.sent = tuple(sent)
        self._delivery.leave(connection, handle.is_persistent, partial(written, "subscriptions"))
        if connection.held_bytes:
            connection.settled = published
        else:
            published()


def end_reason(connection: Connection, event: ConnectionEnded) -> str:
    """The `reason` in the presence message of an accepted connection's end."""
    return NODE_LOST if connection.is_fenced else reason_name(event.reason_code)


def _has_left_bare(connection: Connection) -> bool:
    """Whether the client has closed the connection, and has sent nothing but its CONNECT."""
    return connection.core.is_draining and not connection.core.backlog_bytes


def _is_superseded(connection: Connection, handle: SessionHandle, other: SessionHandle) -> bool:
    """Whether a bare CONNECT has waited while its client connected again. Its socket may still look open."""
    return other.connected_at - handle.connected_at > _OVERTAKEN and not connection.core.backlog_bytes


def _stored_history(connection: Connection) -> StoredHistory | None:
    return None if connection.history is None else connection.history.stored()
