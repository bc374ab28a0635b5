"""Moves each connection through the phases of its `SessionHandle`.

Only the session owner's grant accepts a client. Of two connections with one client id on this node, the older ends
first, so the owner sees its `ConnectionEnded` before the newer one's `ConnectRequested`.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import replace
from functools import partial

from contracts.session_event import ConnectionEnded as Ended
from contracts.session_event import ConnectRequested, DisconnectWanted, Granted, Refused
from contracts.wall_clock import epoch_ms
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.connections.session_handle import Phase, SessionHandle
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.persistent_sessions import PersistentSessions
from edge.gateway.sessions.connect_policy import ConnectPolicy
from edge.gateway.sessions.will_publishing import WillPublishing, will_of
from edge.mqtt.events import ConnectionEnded, ConnectReceived
from edge.mqtt.inflight import Session
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.kafka.timeouts import round_trip

log = logging.getLogger(__name__)

GRANT_TIMEOUT = 30.0
"""Seconds that a CONNECT waits for the owner before it is rejected with Server unavailable."""
_GRANT_ROUND_TRIPS = 20  # by which a slow Kafka extends that
_STALLED = 3.0  # seconds without progress after which a remote link counts as stalled
_SWEEP = 1.0  # seconds between checks of the waiting CONNECTs


class Clients:
    """The session lifecycle of this node's connections."""

    def __init__(
        self,
        context: EdgeContext,
        registry: ConnectionRegistry,
        events: SessionEvents,
        wills: WillPublishing,
        delivery: PersistentSessions,
    ) -> None:
        self._node, self._context = context.config.node, context
        self._counters, self._link = context.counters, context.link
        self._registry, self._events, self._wills, self._delivery = registry, events, wills, delivery
        self._policy = ConnectPolicy(context)
        self._waiting_since: dict[SessionHandle, float] = {}
        self._loop = asyncio.get_running_loop()
        self._round_trip = round_trip(context.config.connection)
        self._sweeper: asyncio.TimerHandle | None = None
        self._emptied = asyncio.Event()

    # from connections

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """Request the session of an authenticated client."""
        if self._is_congested():
            self._refuse(connection, ReasonCode.SERVER_UNAVAILABLE)
            return
        handle = self._policy.apply(connection, event.packet)
        if isinstance(handle, ReasonCode):
            self._refuse(connection, handle)
            return
        connection.core.keep_connect()  # It changes the session, even if the client closes before CONNACK (I15).
        if older := self._registry.queue(handle.client_id):
            self._take_over(older[-1])
        self._registry.add(connection, handle)
        self._waiting_since[handle] = self._loop.time()
        if self._sweeper is None:
            self._sweeper = self._loop.call_later(_SWEEP, self._sweep)
        self._request_next(handle.client_id)

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:
        """Release the session once the connection's writes are durable."""
        if event.reason_code is not None and event.reason_code >= 0x80:
            self._counters.protocol_errors += 1
        handle = connection.handle
        if handle is None:
            return
        if handle.phase is Phase.HELD:
            self._remove(handle)
        elif handle.phase is Phase.ASKING:
            self._report_end(handle, None)
            self._remove(handle)
        elif handle.phase is Phase.CONNECTED:
            self._leave(handle, event.will_wanted)

    # from session owners

    def granted(self, answer: Granted) -> None:
        """Resume the session and accept the client, unless it has left."""
        handle = self._find(answer.connection)
        if handle is None or handle.phase is not Phase.ASKING:
            return
        if answer.is_partial:
            handle.subscriptions += answer.subscriptions
            return
        if handle.subscriptions:
            answer = replace(answer, subscriptions=(*handle.subscriptions, *answer.subscriptions))
            handle.subscriptions = ()
        self._waiting_since.pop(handle, None)
        handle.phase, handle.session_present = Phase.CONNECTED, answer.session_present
        handle.packet_ids = answer.packet_ids
        handle.is_unfed = answer.is_sent_unknown or bool(answer.sent)
        handle.is_persistent |= answer.session_present  # its queue is served even if the expiry is now 0
        self._delivery.resume(self._registry[handle], answer, partial(self._accept, handle))

    def refused(self, answer: Refused) -> None:
        """Reject the client."""
        handle = self._find(answer.connection)
        if handle is not None and handle.phase is Phase.ASKING:
            connection = self._registry[handle]
            if not self._link.is_remote:  # a remote edge reports the end of every connection
                self._remove(handle)
            self._refuse(connection, ReasonCode(answer.reason_code))

    def disconnect_wanted(self, wanted: DisconnectWanted) -> None:
        """End a connection. A `ConnectionEnded` always follows, which also lifts a fence."""
        handle = self._find(wanted.connection)
        if handle is None:
            ended = Ended(self._node, self._context.boot, wanted.connection, None, epoch_ms())
            self._events.send(wanted.client_id, ended)
            return
        self._registry[handle].is_given_up |= wanted.is_lost
        if wanted.reason_code == ReasonCode.ADMINISTRATIVE_ACTION:
            self._end(handle, ReasonCode.ADMINISTRATIVE_ACTION)
        else:
            self._take_over(handle)

    # from the node

    def give_up(self) -> None:
        """End all granted connections, because their sessions may have moved. The owners publish the wills."""
        granted = [handle for handle in self._handles() if handle not in self._waiting_since]
        for handle in granted:  # first: ending one connection may flush the publishes of others
            self._registry[handle].is_given_up = True
        for handle in granted:
            self._end(handle, ReasonCode.SERVER_BUSY)

    def send_away(self, connection: Connection) -> None:
        """End a connection, and tell the client to use another node."""
        if connection.handle is not None:
            self._end(connection.handle, ReasonCode.USE_ANOTHER_SERVER)

    async def close(self, seconds: float) -> None:
        """Disconnect all clients, and wait this long at most until their ends are reported."""
        if self._sweeper:
            self._sweeper.cancel()
        for handle in self._handles():
            self._end(handle, ReasonCode.SERVER_SHUTTING_DOWN)
        if self._registry:
            self._emptied.clear()
            try:
                await asyncio.wait_for(self._emptied.wait(), seconds)
            except TimeoutError:
                log.warning("Stopping with %d sessions that their owners must release", len(self._registry))

    # connecting

    def _is_congested(self) -> bool:
        """Whether each retry of a client would add to a queue that does not move (I1)."""
        return self._link.stalled_for > GRANT_TIMEOUT

    def _send(self, handle: SessionHandle, event: ConnectRequested | Ended) -> None:
        self._events.send(handle.client_id, event)

    def _find(self, connection_id: str) -> SessionHandle | None:
        connection = self._registry.get(connection_id)
        return None if connection is None else connection.handle

    def _handles(self) -> list[SessionHandle]:
        return [connection.handle for connection in self._registry if connection.handle is not None]

    def _request_next(self, client_id: str) -> None:
        queue = self._registry.queue(client_id)
        if not queue or (handle := queue[0]).phase is not Phase.HELD:
            return
        connection = self._registry[handle]
        handle.phase = Phase.ASKING
        request = ConnectRequested(
            self._node,
            self._context.boot,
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
            will_of(connection),
            connected_at_ms=self._context.clock.epoch_ms(handle.connected_at),
            credentials=connection.credentials,
        )
        self._send(handle, request)

    def _sweep(self) -> None:
        oldest = self._loop.time() - self._round_trip.limit(GRANT_TIMEOUT, _GRANT_ROUND_TRIPS)
        is_stalled = self._link.is_remote and self._link.stalled_for > self._round_trip.limit(_STALLED)
        for connection, since in [(self._registry[one], at) for one, at in self._waiting_since.items()]:
            # A client that gave up may be at another node by now; its late CONNECT must not take that over (I14).
            has_given_up = is_stalled and connection.core.is_draining and not connection.core.backlog_bytes
            if since < oldest or has_given_up:
                self._refuse(connection, ReasonCode.SERVER_UNAVAILABLE)
        self._sweeper = self._loop.call_later(_SWEEP, self._sweep) if self._waiting_since else None

    def _refuse(self, connection: Connection, reason: ReasonCode) -> None:
        self._counters.refused += 1
        connection.refuse(reason)

    def _accept(self, handle: SessionHandle, session: Session | None) -> None:
        if handle.phase is Phase.CONNECTED:  # it may have left while its session was loading
            self._send_connack(handle, session)

    def _send_connack(self, handle: SessionHandle, session: Session | None) -> None:
        connection = self._registry[handle]
        self._counters.connects += 1
        is_shortened = handle.requested_expiry and handle.expiry != handle.requested_expiry
        connection.core.accept(
            handle.session_present,
            handle.client_id if handle.is_assigned else None,
            session=session,
            is_kept=handle.is_persistent,
            properties=Properties(
                authentication_data=connection.authentication_data,
                session_expiry_interval=handle.expiry if is_shortened else None,  # [MQTT-3.2.2-21]
            ),
            now=self._loop.time(),
        )
        connection.accepted()

    # ending

    def _take_over(self, handle: SessionHandle) -> None:
        """End a superseded connection, after the packets that it has already sent (I15)."""
        connection = self._registry[handle]
        if connection.is_given_up or not connection.core.has_pending_input:
            self._counters.takeovers += handle.phase is Phase.CONNECTED
            self._end(handle, ReasonCode.SESSION_TAKEN_OVER)
            return
        self._counters.takeovers += not connection.core.is_draining
        handle.leaves_will = True
        connection.disconnect_after_backlog(ReasonCode.SESSION_TAKEN_OVER)

    def _end(self, handle: SessionHandle, reason: ReasonCode) -> None:
        """End a connection in any phase. A delayed will goes to the owner, which knows whether the session resumes."""
        handle.leaves_will = True
        if handle.phase in (Phase.HELD, Phase.ASKING):
            self._registry[handle].refuse(reason)
        elif handle.phase is Phase.CONNECTED:
            self._registry[handle].disconnect(reason)  # [MQTT-3.1.4-3]
        elif handle.phase is Phase.LINGERING:
            self._leave_will(handle)

    def _leave(self, handle: SessionHandle, will_wanted: bool) -> None:
        connection, settled = self._registry[handle], partial(self._settled, handle)
        handle.phase = Phase.ENDING
        handle.unsettled = 3 if handle.is_persistent else 2  # acknowledgements, subscriptions, publishes
        if handle.is_persistent and (sent := self._delivery.detach(connection, settled)) is not None:
            handle.sent, handle.is_unfed = tuple(sent), False
        self._delivery.leave(connection, handle.is_persistent, settled)
        if will_wanted and connection.will is not None:
            if self._link.is_remote:  # only the owner knows whether this connection is fenced (I8)
                connection.is_will_left = True
            elif delay := min(connection.will.properties.will_delay_interval or 0, handle.expiry):
                handle.linger = delay
            else:
                self._publish_will(handle)
                return
        self._wait_for_publishes(handle)

    def _publish_will(self, handle: SessionHandle) -> None:
        connection = self._registry[handle]
        assert connection.will is not None  # noqa: S101 - only an open connection can lose its will
        self._wills.publish(connection, connection.will, partial(self._wait_for_publishes, handle))

    def _wait_for_publishes(self, handle: SessionHandle) -> None:
        connection = self._registry[handle]

        def settled() -> None:
            connection.settled = None
            self._settled(handle)

        if connection.held_bytes:
            connection.settled = settled
        else:
            settled()

    def _settled(self, handle: SessionHandle) -> None:
        handle.unsettled -= 1
        if handle.unsettled:
            return
        if handle.linger and handle.leaves_will:
            self._leave_will(handle)
        elif handle.linger:
            self._report_end(handle, handle.expiry, handle.linger)
            handle.phase = Phase.LINGERING
            handle.timer = self._loop.call_later(handle.linger, self._will_due, handle)
        else:
            self._report_end(handle, handle.expiry)
            self._remove(handle)

    def _will_due(self, handle: SessionHandle) -> None:
        handle.phase, handle.linger, handle.unsettled = Phase.ENDING, 0, 1
        self._publish_will(handle)

    def _leave_will(self, handle: SessionHandle) -> None:
        if handle.timer:
            handle.timer.cancel()
        self._registry[handle].is_will_left = True
        self._report_end(handle, handle.expiry)
        self._remove(handle)

    def _report_end(self, handle: SessionHandle, expiry: int | None, will_delay: int = 0) -> None:
        ended = Ended(
            self._node,
            self._context.boot,
            handle.id,
            expiry,
            epoch_ms(),
            will_delay,
            handle.sent,
            self._registry[handle].is_will_left,
            handle.is_unfed,
        )
        self._send(handle, ended)

    def _remove(self, handle: SessionHandle) -> None:
        handle.phase = Phase.OVER
        self._waiting_since.pop(handle, None)
        self._registry.remove(handle)
        self._request_next(handle.client_id)
        if not self._registry:
            self._emptied.set()
