"""The session lifecycle on a spooling edge.

Offline, a client gets its CONNACK at once and may publish. Its handle is then provisional: it goes through the usual
phases when the link is back. Until then it costs no uplink record, so reconnect loops accumulate nothing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from contracts.link.port import FENCED, Done, Result
from contracts.session_event import ConnectionEnded as Ended
from contracts.session_event import ConnectRequested, DisconnectWanted, ExchangeReleased, Granted
from contracts.will_record import Will
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.pending_records import PendingRecords
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.connections.session_handle import Phase, SessionHandle, new_connection_id
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.persistent_sessions import PersistentSessions
from edge.gateway.sessions.clients import Clients
from edge.gateway.sessions.provisional.known_sessions import KnownSessions
from edge.gateway.sessions.provisional.wills import HeldWills
from edge.gateway.sessions.will_publishing import WillPublishing, will_of
from edge.gateway.spool.spool import Spool
from edge.mqtt.events import ConnectionEnded, ConnectReceived
from edge.mqtt.inflight import Session
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.formats.topics import DELAYED_PREFIX

_FINAL_ACKS = 1.0  # seconds that a disconnect waits for the spool, so that the client need not resend
_POLL = 0.02  # seconds
_MAX_UNWRITTEN = 50_000  # CONNECTs whose notes wait in memory behind a full spool (I10)
_BARRIER = "barrier"  # a note that is only ever deleted
_HAS_JOINED = "joined"  # a note: the cluster may hold wills of an earlier process


class SpoolingClients(Clients):
    """CONNECTs wait until the first `go_online` or `go_offline`."""

    def __init__(
        self,
        context: EdgeContext,
        registry: ConnectionRegistry,
        events: SessionEvents,
        wills: WillPublishing,
        delivery: PersistentSessions,
        spool: Spool,
        has_subscriptions: Callable[[Connection], bool],
    ) -> None:
        super().__init__(context, registry, events, wills, delivery)
        self.is_online = self.is_offline = False
        self._spool, self._has_subscriptions = spool, has_subscriptions
        self._known, self._held_wills = KnownSessions(spool), HeldWills(spool)
        self._unreported_wills = PendingRecords()
        self._has_restarted = _HAS_JOINED in spool.notes
        self._unwritten = 0

    # from the node

    def go_offline(self) -> None:
        """Stop waiting for the cluster."""
        self.is_online, self.is_offline = False, True
        self._update_all()

    def go_online(self) -> None:
        """Register the provisional connections, and handle the deferred subscription changes."""
        self.is_online, self.is_offline, self._has_restarted = True, False, False
        self._spool.note(_HAS_JOINED, b"")
        self._update_all()

    def registered(self) -> set[str]:
        """The ids of the connections that the present incarnation has told the cluster about."""
        self._events.flush()
        return {handle.id for handle in self._handles() if handle.phase is not Phase.HELD}

    def give_up(self) -> None:
        """The lease has expired, and the cluster has released all sessions."""
        self.go_offline()
        for handle in self._handles():
            self._lose(handle)

    async def close(self, seconds: float) -> None:
        """See `Clients`. Offline, nothing can be reported; the lease's expiry releases the sessions."""
        closing = asyncio.create_task(super().close(seconds))
        while not (await asyncio.wait([closing], timeout=_POLL))[0]:
            if not self.is_online and all(one.core.state is State.CLOSED for one in self._registry):
                closing.cancel()
        self._held_wills.stop()

    # from connections and session owners

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """See `Clients`."""
        if self.is_offline:
            if not self._unwritten:
                self._spool.note(_BARRIER, None, self._written)
            self._unwritten += 1
        super().connect(connection, event)

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:
        """See `Clients`."""
        if (handle := connection.handle) is not None and handle not in self._waiting_since:
            self._known.disconnected(handle.client_id, handle.expiry)
            if connection.core.has_deferred_changes and not self._context.config.spool_qos2:
                self._known.set_local(
                    handle.client_id, False
                )  # Session Present 0 will make it subscribe again
            if handle.phase is Phase.ASKING:
                connection.is_will_left = event.will_wanted and connection.will is not None
                self._report_end(handle, handle.expiry)
                self._remove(handle)
            elif handle.phase is Phase.HELD and event.will_wanted and connection.will is not None:
                self._held_wills.trigger(handle.client_id, handle.expiry)
            elif handle.phase is Phase.HELD:
                self._held_wills.drop(handle.client_id)
        super().ended(connection, event)
        self._request_next(connection.client_id)

    def granted(self, answer: Granted) -> None:
        """A provisional connection continues only if the grant agrees with its CONNACK."""
        handle = self._find(answer.connection)
        if handle is None or handle.phase is not Phase.ASKING or answer.is_partial:
            super().granted(answer)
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
            for exchange in answer.inbound:  # the client has discarded them, and will reuse their ids
                self._events.send(handle.client_id, ExchangeReleased(handle.id, exchange.packet_id))
            self._reconnect(handle)
        elif handle.may_precede_will and self._registry[handle].has_published:
            self._reconnect(handle)  # so that it announces itself again, after that will
        else:
            super().granted(answer)

    def disconnect_wanted(self, wanted: DisconnectWanted) -> None:
        """See `Clients`. A takeover asks before it fences, so `is_lost` for an open connection means expiry."""
        if wanted.is_lost and (handle := self._find(wanted.connection)) is not None:
            handle.is_requested = True
            self._lose(handle)
        else:
            super().disconnect_wanted(wanted)

    # connecting

    def _is_congested(self) -> bool:
        return self._held_wills.is_full or self._unwritten > _MAX_UNWRITTEN

    def _written(self, _: Result) -> None:
        self._unwritten = 0

    def _request_next(self, client_id: str) -> None:
        if self.is_online:
            super()._request_next(client_id)
        elif self.is_offline:
            self._loop.call_soon(self._accept_next, client_id)

    def _send(self, handle: SessionHandle, event: ConnectRequested | Ended) -> None:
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
        self._events.send(client_id, event, done)

    def _requested(
        self, handle: SessionHandle, connection: Connection, will: Will | None, result: Result
    ) -> None:
        if connection.handle is not handle:
            return
        if result.error is None:
            handle.is_requested = True
        elif result != FENCED:
            self._end(handle, ReasonCode.UNSPECIFIED_ERROR)
        elif will is not None and connection.is_will_left and not handle.is_requested:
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
        if handle in self._waiting_since:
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
        client_id, connection = handle.client_id, self._registry[handle]
        self._waiting_since.pop(handle, None)
        if handle.phase is not Phase.CONNECTED:  # otherwise the grant has arrived
            handle.session_present = not handle.clean_start and client_id in self._known
            if handle.expiry and not handle.session_present:
                self._known.set_local(client_id, True)
        if handle.phase is Phase.HELD:
            self._held_wills.reconnected(client_id, clean_start=handle.clean_start)
            self._held_wills.hold(client_id, will_of(connection), handle.expiry)
        handle.may_precede_will = connection.will is not None and (
            self._has_restarted
            or client_id in self._unreported_wills
            or any(self._registry[one].is_will_left for one in self._registry.queue(client_id))
        )
        handle.is_provisional = True
        handle.is_persistent = connection.is_kept = handle.is_persistent or handle.session_present
        self._send_connack(handle, None)

    def _accept(self, handle: SessionHandle, session: Session | None) -> None:
        if not handle.is_provisional or handle.phase is not Phase.CONNECTED:
            super()._accept(handle, session)
            return
        connection, handle.is_provisional = self._registry[handle], False
        if session is not None and not self._context.config.spool_qos2:
            connection.core.session.inbound.inherit(session.inbound)
        connection.registered()
        self._update(handle)

    def _send_connack(self, handle: SessionHandle, session: Session | None) -> None:
        limits = self._registry[handle].core.limits
        session = self._spool.exchanges.resume(handle.client_id, handle.session_present, session, limits)
        self._known.connected(handle.client_id, handle.expiry)
        self._update(handle)
        super()._send_connack(handle, session)

    def _update_all(self) -> None:
        for handle in self._handles():
            if self._is_open(handle):
                self._update(handle)
                self._request_next(handle.client_id)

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
        if handle.phase not in (Phase.ASKING, Phase.CONNECTED):
            return
        connection = self._registry[handle]
        core = connection.core
        is_intact = (handle.phase is Phase.ASKING and not handle.is_requested) or not (
            handle.is_persistent
            or connection.will is not None
            or core.has_unconfirmed_changes
            or self._has_subscriptions(connection)
        )
        # A delayed publish may have waited for the quota; it is then fenced, and never acknowledged.
        is_intact &= not any(one.topic.startswith(DELAYED_PREFIX) for one in connection.unconfirmed)
        if core.state is not State.CONNECTED or core.is_draining or connection.is_given_up or not is_intact:
            connection.is_given_up = True
            self._end(handle, ReasonCode.SERVER_BUSY)
            return
        renewed = replace(
            handle, id=new_connection_id(), phase=Phase.HELD, is_provisional=True, is_requested=False
        )
        self._remove(handle)
        self._registry.add(connection, renewed)
        self._held_wills.hold(handle.client_id, will_of(connection), handle.expiry)
        self._update(renewed)
        self._request_next(handle.client_id)

    def _reconnect(self, handle: SessionHandle) -> None:
        """Have a healthy client connect again, without publishing its will (I8)."""
        self._registry[handle].will = None
        self._end(handle, ReasonCode.SERVER_BUSY)

    def _refuse(self, connection: Connection, reason: ReasonCode) -> None:
        if connection.handle is not None and connection.handle.is_provisional:
            self._end(connection.handle, reason)
        else:
            super()._refuse(connection, reason)

    def _take_over(self, handle: SessionHandle) -> None:
        connection = self._registry[handle]
        super()._take_over(handle)
        if connection.core.is_draining and (handle.is_provisional or not self.is_online):
            # Its backlog may be waiting for the link.
            self._loop.call_later(_FINAL_ACKS, connection.disconnect, ReasonCode.SESSION_TAKEN_OVER)

    def _end(self, handle: SessionHandle, reason: ReasonCode) -> None:
        connection = self._registry.get(handle.id)
        if connection is None or connection.core.state is not State.CONNECTED:
            super()._end(handle, reason)
        elif connection.unconfirmed:
            connection.disconnect_after_backlog(reason, acknowledged=True)
            self._loop.call_later(_FINAL_ACKS, connection.disconnect, reason)
        else:
            connection.disconnect(reason)
