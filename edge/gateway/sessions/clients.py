"""The clients of this gateway: how each gets in, under the one rule of the whole cluster, and what follows its end.

Nobody is let in but by the grant of its client id's owner. What is decided here is only what concerns this gateway
alone: an older connection of the same client here ends at once, and its `ended` goes to the owner before the new one's
`connect`.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from contracts.publish_record import connection_headers
from contracts.session_event import (
    ChangeWanted,
    ConnectRequested,
    DisconnectWanted,
    Granted,
    Refused,
    SessionEvent,
)
from contracts.session_event import (
    ConnectionEnded as Ended,
)
from contracts.shared_record import is_group
from contracts.wall_clock import epoch_ms
from coordinator.sessions.ownership import Process
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_handle import Phase, SessionHandle
from edge.gateway.limits.longest import Longest
from edge.gateway.publish.admission import is_bridge_state
from edge.gateway.sessions.will_publishing import is_oversize, will_of
from edge.gateway.settings.client_types import ClientTypes
from edge.mqtt.events import ConnectionEnded, ConnectReceived
from edge.mqtt.inflight import Session
from edge.mqtt.packets import Connect, Publish
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from telemetry.counters import Counters

log = logging.getLogger(__name__)

PATIENCE = 30.0
"""Seconds that a client waits for its owner's answer before it is told that the server is unavailable."""
_SWEEP = 1.0  # seconds between looks for those who have waited too long


@dataclass(frozen=True)
class Surroundings:
    """What the clients need of their gateway."""

    send: Callable[[str, SessionEvent], None]
    """Tell a client's owner."""
    publish: Callable[[Connection, Publish, Callable[[], None]], None]
    """Publish a will, or leave it to the owner; then call back, with what is published on its way."""
    leave: Callable[[Connection, bool, Callable[[], None]], None]
    """Serve a connection's subscriptions no more; unless the session keeps them, end them. Then call back."""
    detach: Callable[[Connection, Callable[[], None]], Sequence[int] | None]
    """Deliver nothing more to a kept session's connection, and call back when all that its client acknowledged is in
    Kafka; returns the offsets of what was sent and not acknowledged, None where nothing was delivered yet."""
    resume: Callable[[Connection, Granted, Callable[[Session | None], None]], None]
    """Make ready what a granted client's session has; then call back, at once or later, with its flows."""
    will_refusal: Callable[[Publish], ReasonCode | None] = lambda _will: None
    """Why a client may not leave a will; None when it may."""
    change: Callable[[Connection | None, ChangeWanted], None] = lambda _connection, _wanted: None
    """Change a connection's subscriptions for an administrator, and answer; None where it is not here any more."""


class Clients:
    """Client id → its connection on this gateway."""

    def __init__(
        self, process: Process, counters: Counters, around: Surroundings, *, persistence: bool = False,
        types: ClientTypes | None = None, longest: Longest | None = None,
    ) -> None:  # fmt: skip
        self._node, self._boot = process
        self._counters = counters
        self._around = around
        self._persistence = persistence
        self._types = types or ClientTypes()
        self._longest = longest or Longest()
        self._handles: dict[str, SessionHandle] = {}
        self._newest: dict[str, SessionHandle] = {}
        self._asking: dict[str, float] = {}
        self._loop = asyncio.get_running_loop()
        self._sweeper: asyncio.TimerHandle | None = None
        self._emptied = asyncio.Event()

    def __len__(self) -> int:
        return len(self._handles)

    def connected(self, client_id: str) -> Connection | None:
        """The client's connection, if it is let in here."""
        handle = self._newest.get(client_id)
        return handle.connection if handle is not None and handle.phase is Phase.CONNECTED else None

    def __iter__(self) -> Iterator[Connection]:
        return iter([handle.connection for handle in self._handles.values()])

    # what connections tell

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """A client wants in: ask its owner."""
        packet = event.packet
        will = _will(packet)
        if (
            will is not None
            and is_bridge_state(will.topic, packet.client_id)
            and not _may_publish(connection, will)
        ):
            will = None  # Bridges set this will by default; rules that omit it must not lock them out.
        if (reason := self._refusal(connection, packet, will)) is not None:
            self._counters.refused += 1
            connection.refuse(reason)
            return
        # It has one already where it had to prove who it is.
        connection.client_id = (
            packet.client_id or connection.client_id or f"auto-{uuid.uuid4().hex}"
        )  # [MQTT-3.1.3-6]
        connection.headers = connection_headers(connection.client_id, self._node, packet.version)
        connection.will = will
        if (stored := will_of(connection)) is not None and is_oversize(stored):
            log.warning("Rejected client %r: its will's properties are too large", connection.client_id[:80])
            connection.refuse(ReasonCode.PACKET_TOO_LARGE)
            return
        if packet.clean_start:  # It discards the stored session.
            connection.core.keep_connect()
        told = connection.client_type
        types = self._types if told is None else self._types.proven(told)
        handle = connection.handle = SessionHandle(
            connection, packet, not packet.client_id, self._persistence, types, self._longest
        )
        self._handles[handle.id] = handle
        if (older := self._newest.get(handle.client_id)) is not None:
            self._take_over(older)
        handle.before = self._newest.get(handle.client_id)
        self._newest[handle.client_id] = handle
        if handle.before is None:
            self._ask(handle)
        else:
            handle.before.after = handle

    def _refusal(self, connection: Connection, packet: Connect, will: Publish | None) -> ReasonCode | None:
        """Why a client is turned away without asking its owner; None when it is not."""
        has_method = packet.properties.authentication_method is not None
        if has_method and connection.authentication_data is None:
            return ReasonCode.BAD_AUTHENTICATION_METHOD  # [MQTT-4.12.0-1]
        if is_group(packet.client_id):  # under such a key, messages wait for whoever of a group comes back
            return ReasonCode.CLIENT_IDENTIFIER_NOT_VALID
        if will is None:
            return None
        if not _may_publish(connection, will):
            return ReasonCode.NOT_AUTHORIZED
        return None if is_bridge_state(will.topic, packet.client_id) else self._around.will_refusal(will)

    def ended(self, connection: Connection, event: ConnectionEnded) -> None:
        """A connection is over."""
        if event.reason_code is not None and event.reason_code >= 0x80:
            self._counters.protocol_errors += 1
        handle = connection.handle
        if handle is None:
            return  # it never asked
        if handle.phase is Phase.HELD:
            self._over(handle)
        elif handle.phase is Phase.ASKING:
            self._tell_end(handle, None)
            self._over(handle)
        elif handle.phase is Phase.CONNECTED:
            self._leave(handle, event.will_wanted)

    # what owners tell

    def granted(self, answer: Granted) -> None:
        """Let a client in, if it is still there."""
        handle = self._handles.get(answer.connection)
        if handle is None or handle.phase is not Phase.ASKING:
            return  # its `ended` is on its way
        if answer.is_partial:
            handle.subscriptions += answer.subscriptions
            return
        if handle.subscriptions:
            answer = replace(answer, subscriptions=(*handle.subscriptions, *answer.subscriptions))
            handle.subscriptions = ()
        self._asking.pop(handle.id, None)
        handle.phase = Phase.CONNECTED
        handle.is_unfed = answer.is_sent_unknown or bool(answer.sent)
        if answer.session_present:
            handle.goes_on()
        self._around.resume(handle.connection, answer, lambda session: self._accept(handle, answer, session))

    def refused(self, answer: Refused) -> None:
        """Turn a client away."""
        handle = self._handles.get(answer.connection)
        if handle is not None and handle.phase is Phase.ASKING:
            self._over(handle)
            self._counters.refused += 1
            handle.connection.refuse(ReasonCode(answer.reason_code))

    def change_wanted(self, wanted: ChangeWanted) -> None:
        """An administrator changes a client's subscriptions."""
        handle = self._handles.get(wanted.connection)
        is_here = handle is not None and handle.phase is Phase.CONNECTED
        self._around.change(handle.connection if handle is not None and is_here else None, wanted)

    def disconnect_wanted(self, wanted: DisconnectWanted) -> None:
        """A connection's session goes on elsewhere, or an administrator ends it: do so, or tell that it is gone."""
        handle = self._handles.get(wanted.connection)
        if handle is not None:
            handle.connection.is_given_up |= wanted.is_lost
            if wanted.reason_code == ReasonCode.ADMINISTRATIVE_ACTION:
                self._end(handle, ReasonCode.ADMINISTRATIVE_ACTION)
            else:
                self._take_over(handle)
        else:
            ended = Ended(self._node, self._boot, wanted.connection, None, epoch_ms())
            self._around.send(wanted.client_id, ended)

    def give_up(self) -> None:
        """End all connections at once, as if the network had: others may have been given their sessions.

        Wills that have not reached Kafka, those that wait included, are left to the owners.
        """
        handles = list(self._handles.values())
        for handle in handles:
            handle.leaves_will = True
            handle.connection.is_given_up = handle.phase in (Phase.CONNECTED, Phase.ENDING, Phase.LINGERING)
        for handle in handles:
            if handle.phase is Phase.CONNECTED:
                handle.connection.disconnect(ReasonCode.SERVER_BUSY)
            elif handle.phase is Phase.LINGERING:
                self._leave_will(handle)

    async def close(self, patience: float) -> None:
        """Send everybody away, wills included, and wait until the owners know, for so many seconds at most."""
        if self._sweeper:
            self._sweeper.cancel()
        for handle in list(self._handles.values()):
            self._end(handle, ReasonCode.SERVER_SHUTTING_DOWN)
        if self._handles:
            self._emptied.clear()
            try:
                await asyncio.wait_for(self._emptied.wait(), patience)
            except TimeoutError:
                log.warning(
                    "%d clients' ends are not in Kafka; their owners will find out", len(self._handles)
                )

    # steps

    def _ask(self, handle: SessionHandle) -> None:
        connection = handle.connection
        handle.phase = Phase.ASKING
        handle.before = None
        self._asking[handle.id] = self._loop.time()
        if self._sweeper is None:
            self._sweeper = self._loop.call_later(_SWEEP, self._sweep)
        request = ConnectRequested(
            self._node, self._boot, handle.id, handle.clean_start, handle.expiry, connection.core.version,
            handle.client_type, epoch_ms(), handle.warning, connection.user_name, connection.host,
            connection.keep_alive, will_of(connection),
        )  # fmt: skip
        self._around.send(handle.client_id, request)

    def _sweep(self) -> None:
        oldest = self._loop.time() - PATIENCE
        for id in [id for id, since in self._asking.items() if since < oldest]:
            self._counters.refused += 1
            self._handles[id].connection.refuse(ReasonCode.SERVER_UNAVAILABLE)
        self._sweeper = self._loop.call_later(_SWEEP, self._sweep) if self._asking else None

    def _accept(self, handle: SessionHandle, answer: Granted, session: Session | None) -> None:
        if handle.phase is not Phase.CONNECTED:
            return  # it left while its session was made ready
        self._counters.connects += 1
        handle.connection.core.accept(
            answer.session_present,
            handle.client_id if handle.is_assigned else None,
            session=session,
            is_kept=handle.is_persistent,
            properties=_offer(handle),
        )
        handle.connection.accepted()

    def _take_over(self, handle: SessionHandle) -> None:
        """End a superseded connection, after the packets that it has already sent (I15)."""
        connection = handle.connection
        if connection.is_given_up or not connection.core.has_pending_input:
            self._end(handle, ReasonCode.SESSION_TAKEN_OVER)
            return
        self._counters.takeovers += not connection.core.is_draining
        handle.leaves_will = True
        connection.disconnect_after_backlog(ReasonCode.SESSION_TAKEN_OVER)

    def _end(self, handle: SessionHandle, reason: ReasonCode) -> None:
        """End a connection, wherever it stands; a will that has to wait is left to its owner.

        Whether the session goes on, the owner decides; and this gateway may not be there when the will is due.
        """
        if reason is ReasonCode.SESSION_TAKEN_OVER:
            self._counters.takeovers += handle.phase is Phase.CONNECTED
        handle.leaves_will = True
        if handle.phase in (Phase.HELD, Phase.ASKING):
            handle.connection.refuse(reason)
        elif handle.phase is Phase.CONNECTED:
            handle.connection.disconnect(reason)  # [MQTT-3.1.4-3]
        elif handle.phase is Phase.LINGERING:
            self._leave_will(handle)

    def _leave(self, handle: SessionHandle, will_wanted: bool) -> None:
        connection = handle.connection
        handle.phase = Phase.ENDING
        handle.unsettled = 3 if handle.is_persistent else 2
        if handle.is_persistent:
            sent = self._around.detach(connection, lambda: self._settled(handle))
            if sent is not None:
                handle.sent, handle.is_unfed = tuple(sent), False
        self._around.leave(connection, handle.is_persistent, lambda: self._settled(handle))
        will = connection.will if will_wanted else None
        delay = min(will.properties.will_delay_interval or 0, handle.expiry) if will else 0
        handle.linger = delay
        if will is None or delay:
            self._wait_for_publishes(handle)
        else:
            self._publish_will(handle, will)

    def _publish_will(self, handle: SessionHandle, will: Publish) -> None:
        self._around.publish(handle.connection, will, lambda: self._wait_for_publishes(handle))

    def _wait_for_publishes(self, handle: SessionHandle) -> None:
        connection = handle.connection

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
            self._tell_end(handle, handle.expiry, handle.linger)
            handle.phase = Phase.LINGERING
            handle.timer = self._loop.call_later(handle.linger, self._will_due, handle)
        else:
            self._tell_end(handle, handle.expiry)
            self._over(handle)

    def _will_due(self, handle: SessionHandle) -> None:
        """The will that waited goes out."""
        handle.phase = Phase.ENDING
        handle.linger = 0
        handle.unsettled = 1
        if handle.connection.will is not None:
            self._publish_will(handle, handle.connection.will)

    def _leave_will(self, handle: SessionHandle) -> None:
        """The will that waits, or would have to, is its owner's from now on."""
        if handle.timer:
            handle.timer.cancel()
        handle.connection.is_will_left = True
        self._tell_end(handle, handle.expiry)
        self._over(handle)

    def _tell_end(self, handle: SessionHandle, expiry: int | None, will_delay: int = 0) -> None:
        ended = Ended(
            self._node, self._boot, handle.id, expiry, epoch_ms(), will_delay, handle.sent, handle.connection.is_will_left,
            handle.is_unfed,
        )  # fmt: skip
        self._around.send(handle.client_id, ended)

    def _over(self, handle: SessionHandle) -> None:
        handle.phase = Phase.OVER
        self._asking.pop(handle.id, None)
        del self._handles[handle.id]
        if not self._handles:
            self._emptied.set()
        # The connections of one client id form a queue, of which only the first may hold the session.
        before, after = handle.before, handle.after
        handle.before = handle.after = None
        if before is not None:
            before.after = after
            if after is None:
                self._newest[handle.client_id] = before
            else:
                after.before = before
        elif after is not None:
            self._ask(after)
        else:
            del self._newest[handle.client_id]


def _may_publish(connection: Connection, will: Publish) -> bool:
    return connection.permissions is None or connection.permissions.publish(will.topic) is not None


def _offer(handle: SessionHandle) -> Properties:
    # What is not there, a client is told, so that it need not find out by losing messages.
    return Properties(
        authentication_data=handle.connection.authentication_data,
        session_expiry_interval=handle.expiry
        if handle.offer and handle.expiry != handle.offer
        else None,  # [MQTT-3.2.2-21]
    )


def _will(packet: Connect) -> Publish | None:
    will = packet.will
    if will is None:
        return None
    return Publish(will.topic, will.payload, will.qos, will.retain, properties=will.properties)
