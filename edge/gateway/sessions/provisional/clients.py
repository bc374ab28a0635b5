"""The session lifecycle on a spooling edge.

Offline, a client gets its CONNACK at once and may publish. Its handle is then provisional: it goes through the usual
phases when the link is back. Until then it costs no uplink record, so reconnect loops accumulate nothing.
"""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.connections.session_handle import Phase, SessionHandle, new_connection_id
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.persistent_sessions import PersistentSessions
from edge.gateway.sessions.clients import Clients, end_reason
from edge.gateway.sessions.provisional.known_sessions import KnownSessions
from edge.gateway.sessions.provisional.wills import HeldWills
from edge.gateway.spool.spool import Spool
from edge.mqtt.events import ConnectionEnded, ConnectReceived
from edge.mqtt.inflight import Session
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.link.port import FENCED, Done, Result
from sluicemq.contracts.session_event import ConnectionEnded as Ended
from sluicemq.contracts.session_event import (
    ConnectRequested,
    DisconnectWanted,
    ExchangesChanged,
    Granted,
    Rejected,
)
from sluicemq.contracts.will_record import Will
from sluicemq.formats.topics import DELAYED_PREFIX
from sluicemq.telemetry.background import watched

_FINAL_ACKS = 1.0  # seconds that a disconnect waits for the spool, so that the client need not resend
_POLL = 0.02  # seconds
_MAX_UNWRITTEN = 50_000  # CONNECTs whose notes wait in memory behind a full spool (I10)
_BARRIER = "barrier"  # a note that is only ever deleted
_HAS_JOINED = "joined"  # a note: the cluster may hold wills of an earlier process


class SpoolingClients:
    """Takes the events of `Clients` first, and is its `Spooling`. CONNECTs wait for `go_online` or `go_offline`."""

    def __init__(
        self,
        context: EdgeContext,
        registry: ConnectionRegistry,
        events: SessionEvents,
        delivery: PersistentSessions,
        spool: Spool,
        has_subscriptions: Callable[[Connection], bool],
    ) -> None:
        self._context = context
        self._registry = registry
        self._events = events
        self._clients = Clients(context, registry, events, delivery, self)
        self.login_checked = self._clients.login_checked
        self.send_away = self._clients.send_away
        self._loop = asyncio.get_running_loop()
        self.is_online = self.is_offline = False
        self._spool = spool
        self._has_subscriptions = has_subscriptions
        self._known = KnownSessions(spool)
        self.keeps_for_another = self._known.is_of_another
        self._held_wills = HeldWills(spool)
        self._unreported_wills = PendingRecords()
        self._has_restarted = _HAS_JOINED in spool.notes
        self._unwritten = 0

    # from the node

    def go_offline(self) -> None:
        """Stop waiting for the cluster."""
        self.is_online = False
        self.is_offline = True
        self._update_all()

    def go_online(self) -> None:
        """Register the provisional connections, and handle the deferred subscription changes."""
        self.is_online = True
        self.is_offline = False
        self._has_restarted = False
        self._spool.note(_HAS_JOINED, b"")
        self._update_all()

    def registered(self) -> set[str]:
        """The ids of the connections that the present incarnation has told the cluster about."""
        self._events.flush()
        return {handle.id for handle in self._clients.handles() if handle.phase is not Phase.HELD}

    def fence_all(self) -> None:
        """The lease has expired, and the cluster has released all sessions."""
        self.go_offline()
        for handle in self._clients.handles():
            self._lose(handle)

    async def close(self, seconds: float) -> None:
        """Disconnect all clients. Offline, nothing can be reported; the lease's expiry releases the sessions."""
        closing = watched(asyncio.create_task(self._clients.close(seconds)))
        while not (await asyncio.wait([closing], timeout=_POLL))[0]:
            if not self.is_online and all(
                connection.core.state is State.CLOSED for connection in self._registry
            ):
                closing.cancel()
        self._held_wills.stop()

    # from connections and session owners

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """Offline, count the CONNECT until the spool has written its notes."""
        if self.is_offline:
            if not self._unwritten:
                self._spool.note(_BARRIER, None, self._written)
            self._unwritten += 1
        self._clients.connect(connection, event)

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:
        """Note the end in the spool, and settle the will of a connection that has no grant."""
        if (handle := connection.handle) is not None and not self._clients.is_waiting(handle):
            self._known.disconnected(handle.client_id, handle.expiry)
            if connection.core.has_deferred_changes and not self._context.config.spool_qos2:
                # Session Present 0 will make it subscribe again.
                self._known.set_local(handle.client_id, False)
            if handle.phase is Phase.REQUESTED:
                connection.is_will_triggered = event.will_wanted and connection.will is not None
                handle.end_reason = end_reason(connection, event)
                self._clients.release(handle, handle.expiry)
            elif handle.phase is Phase.HELD and event.will_wanted and connection.will is not None:
                self._held_wills.trigger(handle.client_id, handle.expiry)
            elif handle.phase is Phase.HELD:
                self._held_wills.drop(handle.client_id)
        self._clients.ended(connection, event)
        self._clients.request_next(connection.client_id)

    def granted(self, answer: Granted) -> None:
        """A provisional connection continues only if the grant agrees with its CONNACK."""
        handle = self._clients.find(answer.connection)
        if handle is None or handle.phase is not Phase.REQUESTED or answer.is_partial:
            self._clients.granted(answer)
            return
        is_known = not handle.clean_start and handle.client_id in self._known
        is_local = self._known.is_local(handle.client_id)
        if is_local and (handle.session_present if handle.is_provisional else is_known):
            answer = replace(answer, session_present=True)  # the edge has all of its state
        self._known.set_local(handle.client_id, False)
        is_contradicted = handle.is_provisional and answer.session_present != handle.session_present
        # These exchanges predate the session that began offline. Those from another node may be newer.
        has_stale_exchanges = is_local and bool(answer.inbound) and not answer.moved
        if is_contradicted or has_stale_exchanges:
            if not answer.session_present:
                handle.expiry = 0  # or the next CONNACK would present this empty session as the client's own
            if answer.inbound:  # the client has discarded them, and will reuse their ids
                self._events.send(handle.client_id, ExchangesChanged(handle.id, released=answer.inbound))
            self._reconnect(handle)
        elif handle.may_precede_will and self._registry[handle].has_published:
            self._reconnect(handle)  # so that it announces itself again, after that will
        else:
            self._clients.granted(answer)

    def rejected(self, answer: Rejected) -> None:
        """A session that began offline does not exist if the cluster has another login's under its id."""
        handle = self._clients.find(answer.connection)
        if handle is not None and handle.is_provisional and answer.reason_code == ReasonCode.NOT_AUTHORIZED:
            self._known.forget(handle.client_id)
        self._clients.rejected(answer)

    def disconnect_wanted(self, wanted: DisconnectWanted) -> None:
        """A takeover asks before it fences, so `is_lost` for an open connection means expiry."""
        if wanted.is_lost and (handle := self._clients.find(wanted.connection)) is not None:
            handle.is_requested = True
            self._lose(handle)
        else:
            self._clients.disconnect_wanted(wanted)

    # from `Clients`

    @property
    def is_congested(self) -> bool:
        """Whether too many wills or notes wait in memory."""
        return self._held_wills.is_full or self._unwritten > _MAX_UNWRITTEN

    def may_request(self, client_id: str) -> bool:
        """Offline, the connection is accepted provisionally instead."""
        if self.is_offline:
            self._loop.call_soon(self._accept_next, client_id)
        return self.is_online

    def sending(self, handle: SessionHandle, event: ConnectRequested | Ended) -> Done | None:
        """A will is the edge's responsibility until the cluster has the event that carries or triggers it."""
        client_id = handle.client_id
        done: Done | None = None
        if isinstance(event, ConnectRequested):
            self._held_wills.reconnected(
                client_id, clean_start=handle.clean_start and not handle.is_provisional
            )
            if handle.clean_start:
                self._discard_exchanges(handle)
            done = partial(self._requested, handle, self._registry[handle], event.will)
        elif event.is_will_left:
            done = self._unreported_wills.begin(client_id, lambda _: None)
        return done

    def accept(self, handle: SessionHandle, session: Session | None) -> None:
        """A provisional connection gets its deferred changes instead of a CONNACK."""
        if not handle.is_provisional:
            self._send_connack(handle, session)
            return
        connection = self._registry[handle]
        handle.is_provisional = False
        if session is not None and not self._context.config.spool_qos2:
            connection.core.session.inbound.inherit(session.inbound)
        connection.registered()
        self._update(handle)

    def draining(self, handle: SessionHandle) -> None:
        """Limit the wait, if the backlog may be waiting for the link."""
        if handle.is_provisional or not self.is_online:
            self._loop.call_later(
                _FINAL_ACKS, self._registry[handle].disconnect, ReasonCode.SESSION_TAKEN_OVER
            )

    def disconnect(self, connection: Connection, reason: ReasonCode) -> None:
        """Acknowledge first what the spool is about to write."""
        if connection.unconfirmed:
            connection.disconnect_after_backlog(reason, acknowledged=True)
            self._loop.call_later(_FINAL_ACKS, connection.disconnect, reason)
        else:
            connection.disconnect(reason)

    # connecting

    def _written(self, _: Result) -> None:
        self._unwritten = 0

    def _requested(
        self, handle: SessionHandle, connection: Connection, will: Will | None, result: Result
    ) -> None:
        if connection.handle is not handle:
            return
        if result.error is None:
            handle.is_requested = True
        elif result != FENCED:
            self._clients.end(handle, ReasonCode.UNSPECIFIED_ERROR)
        elif will is not None and connection.is_will_triggered and not handle.is_requested:
            self._held_wills.publish(will)  # the client has died, and its will never reached an owner

    def _accept_next(self, client_id: str) -> None:
        """Accept a client's waiting connection, once its older ones are closed."""
        handle = next(filter(self._is_open, self._registry.queue(client_id)), None)
        if handle is None:
            return
        if self._context.config.spool_qos2 and (handle.is_persistent or client_id in self._known):
            if handle.clean_start or client_id not in self._known:
                self._discard_exchanges(handle)
            # A repeated PUBLISH is acknowledged from memory, so its original must be on disk first (I1).
            self._spool.note(_BARRIER, None, lambda _: self._accept_provisionally(handle))
        else:
            self._accept_provisionally(handle)

    def _discard_exchanges(self, handle: SessionHandle) -> None:
        """Ahead of a new session's CONNACK, so that a crash cannot bring them back."""
        if self._clients.is_waiting(handle):
            self._spool.exchanges.resume(handle.client_id, False, None, self._registry[handle].core.limits)

    def _is_open(self, handle: SessionHandle) -> bool:
        return handle.phase is not Phase.OVER and self._registry[handle].core.state is not State.CLOSED

    def _accept_provisionally(self, handle: SessionHandle) -> None:
        if (
            self.is_online
            or not self._is_open(handle)
            or self._registry[handle].core.state is State.CONNECTED
        ):
            return
        client_id = handle.client_id
        connection = self._registry[handle]
        self._clients.stop_waiting(handle)
        if handle.phase is not Phase.CONNECTED:  # otherwise the grant has arrived
            handle.session_present = not handle.clean_start and client_id in self._known
            if handle.expiry and not handle.session_present:
                self._known.set_local(client_id, True)
        if handle.phase is Phase.HELD:
            self._held_wills.reconnected(client_id, clean_start=handle.clean_start)
            self._held_wills.hold(client_id, connection.will, handle.expiry)
        handle.may_precede_will = connection.will is not None and (
            self._has_restarted
            or client_id in self._unreported_wills
            or any(self._registry[earlier].is_will_triggered for earlier in self._registry.queue(client_id))
        )
        handle.is_provisional = True
        if handle.session_present:
            handle.is_persistent = True
        connection.is_persistent = handle.is_persistent
        self._send_connack(handle, None)

    def _send_connack(self, handle: SessionHandle, session: Session | None) -> None:
        limits = self._registry[handle].core.limits
        session = self._spool.exchanges.resume(handle.client_id, handle.session_present, session, limits)
        self._known.connected(handle.client_id, handle.expiry, self._registry[handle].login)
        self._update(handle)
        self._clients.send_connack(handle, session)

    def _update_all(self) -> None:
        for handle in self._clients.handles():
            if self._is_open(handle):
                self._update(handle)
                self._clients.request_next(handle.client_id)

    def _update(self, handle: SessionHandle) -> None:
        """Defer a connection's subscription changes for as long as they cannot complete."""
        connection = self._registry[handle]
        if self.is_online and handle.expiry and not self._context.has_store:  # unknown before the first join
            handle.expiry = 0
            self._reconnect(handle)
        elif handle.is_provisional or not self.is_online:
            needs_grant = (
                handle.is_provisional and handle.is_persistent and not self._context.config.spool_qos2
            )
            connection.core.defer_changes(holds_qos2=needs_grant)
        elif not connection.core.restore_changes():
            self._reconnect(handle)
        connection.changed()

    # ending

    def _lose(self, handle: SessionHandle) -> None:
        """Register a released connection again, unless its client has lost state or its will is published."""
        if handle.phase not in (Phase.REQUESTED, Phase.CONNECTED):
            return
        connection = self._registry[handle]
        core = connection.core
        is_unknown_to_owner = handle.phase is Phase.REQUESTED and not handle.is_requested
        has_lost_state = not is_unknown_to_owner and (
            handle.is_persistent
            or handle.clean_queue is not None
            or connection.will is not None
            or core.has_unconfirmed_changes
            or self._has_subscriptions(connection)
        )
        # A delayed publish may have waited for the quota; it is then fenced, and never acknowledged.
        awaits_delayed = any(publish.topic.startswith(DELAYED_PREFIX) for publish in connection.unconfirmed)
        is_ending = core.state is not State.CONNECTED or core.is_draining or connection.is_fenced
        if is_ending or has_lost_state or awaits_delayed:
            connection.is_fenced = True
            self._clients.end(handle, ReasonCode.SERVER_BUSY)
            return
        renewed = replace(
            handle, id=new_connection_id(), phase=Phase.HELD, is_provisional=True, is_requested=False
        )
        self._clients.remove(handle)
        self._registry.add(connection, renewed)
        self._held_wills.hold(handle.client_id, connection.will, handle.expiry)
        self._update(renewed)
        self._clients.request_next(handle.client_id)

    def _reconnect(self, handle: SessionHandle) -> None:
        """Have a healthy client connect again, without publishing its will (I8)."""
        self._registry[handle].will = None
        self._clients.end(handle, ReasonCode.SERVER_BUSY)
