"""One client's connection: a thin asyncio shell around the sans-I/O core.

It moves bytes and events between the transport (TCP, or TLS or WebSocket over it), the core and the gateway's parts,
keeps the core's deadline, and applies back-pressure both ways. It knows no Kafka and decides nothing about MQTT.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from uvloop.loop import TCPTransport  # type: ignore[attr-defined]

from edge.gateway.connections.client_state import ClientState
from edge.gateway.connections.drop_log import count_dropped
from edge.gateway.connections.full_window import FullWindow, first_window
from edge.gateway.connections.handler import Handler
from edge.gateway.connections.held_messages import HeldMessages
from edge.gateway.connections.initial_messages import InitialMessages, Progress
from edge.gateway.connections.outbox import Outbox
from edge.gateway.connections.peer_chain import peer_chain
from edge.gateway.connections.unsent import WRITE_BYTES, UnsentBudget, UnsentFrames
from edge.mqtt.events import (
    AuthReceived,
    ConnectionEnded,
    ConnectReceived,
    DeliveryCompleted,
    DeliveryDropped,
    DeliveryReceived,
    DisconnectReceived,
    OversizeReceived,
    PublishDropped,
    PublishReceived,
    ReleaseReceived,
    SubscribeReceived,
    UnsubscribeReceived,
)
from edge.mqtt.limits import ServerLimits
from edge.mqtt.message import SHARED_BYTES
from edge.mqtt.ordered_server import OrderedServerConnection
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.formats.mount_points import MountPoint

if TYPE_CHECKING:
    from edge.gateway.tracing.tracer import Tracer
    from edge.gateway.tracing.tracing import Tracing


__all__ = ["Connection", "Handler", "Outbox"]

log = logging.getLogger(__name__)

_DRAIN_TIMEOUT = 30.0  # seconds that a closed connection's backlog waits for Kafka; as long as a CONNECT does
_STALL_TIMEOUT = 5.0  # seconds that a full backlog may stall before its QoS 0 publishes are dropped
_DECODED_AT_ONCE = 16 << 10  # bytes of filters before other clients run; `flush` schedules the rest (I10)
_PACKET_COST = 8  # what any other waiting packet counts towards that
_WHOLE_BYTES = SHARED_BYTES // 4  # if all frames are smaller, each is a whole packet
_LAST_WRITE_BYTES = 128 << 10  # a closing transport gets no more at once, because it copies shared payloads
_UNREAD_ANSWER_BYTES = 65_536  # reading pauses above this, because each packet would add to them (I10)
_ANSWER_RECHECK = 1.0  # seconds between checks whether an ended connection can still get its answers
_CLOSE_TIMEOUT = 5.0  # seconds for a client to read the last output and close its side


class Connection(ClientState, asyncio.Protocol):
    """The shell; `core` is the protocol's state."""

    __slots__ = (
        "_answer_timer",
        "_budget",
        "_dirty",
        "_drain_timer",
        "_early_answer",
        "_handler",
        "_has_eof",
        "_has_freed_slots",
        "_has_left",
        "_initial",
        "_is_closing",
        "_is_held_back",
        "_lingers",
        "_loop",
        "_outbox",
        "_stall_timer",
        "_timer",
        "_tracing",
        "_transport",
        "_undecoded_bytes",
        "_unsent",
        "bytes_in",
        "bytes_out",
        "core",
        "drains",
        "full_window",
        "is_backlog_full",
        "is_congested",
        "is_paused",
        "is_preferred",
        "is_slow",
        "left",
        "max_unsent_bytes",
        "on_flush",
        "origin",
        "outside_waits",
    )

    def __init__(
        self,
        handler: Handler[Connection],
        limits: ServerLimits,
        outbox: Outbox,
        max_unsent_bytes: int,
        tracing: Tracing | None = None,
        budget: UnsentBudget | None = None,
    ) -> None:
        super().__init__()
        self._loop = asyncio.get_running_loop()
        self.core = OrderedServerConnection(limits, self._loop.time())
        self.bytes_in = self.bytes_out = 0
        self.is_paused = False
        """Whether reading is paused."""
        self.is_backlog_full = False
        """Whether reading is paused because too many of its packets wait."""
        self.is_congested = False
        """Whether its socket is full, so that messages that can wait should."""
        self.full_window: FullWindow | None = None
        self.drains = 0
        """How often its full socket has had room again."""
        self.is_slow = False
        """Whether its output exceeds `max_unsent_bytes` or the node's budget, so that QoS 0 is dropped."""
        self.max_unsent_bytes = max_unsent_bytes
        self.origin: tuple[str, int] | None = None
        """The client's host and port: from a trusted proxy, or else from the socket at CONNECT."""
        self.left: Callable[[Connection], None] | None = None
        """Called when the socket has closed, for the connection limit."""
        self.on_flush: Callable[[], None] | None = None
        """Called after each change, while the admission follows its connect."""
        self.is_preferred = False
        """Whether it passes the other clients in the admission."""
        self.outside_waits = 0
        """Above 0 while its authentication waits for the client or for another service."""
        self._handler = handler
        self._outbox = outbox
        self._tracing = tracing
        self._transport: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._dirty = False
        self._budget = budget
        self._unsent: UnsentFrames | None = None
        self._initial: InitialMessages | None = None
        self._early_answer: Callable[[], None] | None = None
        self._is_held_back = False
        self._has_left = False
        self._lingers = False
        self._is_closing = False
        self._has_eof = False
        self._has_freed_slots = False
        """Whether the events that are being handled have made room for more deliveries."""
        self._undecoded_bytes = 0
        self._stall_timer: asyncio.TimerHandle | None = None
        self._drain_timer: asyncio.TimerHandle | None = None
        self._answer_timer: asyncio.TimerHandle | None = None

    # asyncio's side

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The client has connected."""
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=min(self.max_unsent_bytes, WRITE_BYTES))
        self._outbox.counters.connections += 1
        self.core.restart_connect_timeout(self._loop.time())  # a TLS handshake has its own limit
        self._watch_deadline()

    def data_received(self, data: bytes) -> None:
        """Parse and handle received bytes."""
        if self._lingers:
            return
        self._handler.about_to_read()
        size = len(data)
        self.bytes_in += size
        self._outbox.counters.bytes_received += size
        self.core.receive_data(data, self._loop.time())
        self._advance()
        if self.is_congested:  # count the answers before the next read
            self._keep_unsent(self.core.data_to_send())

    def eof_received(self) -> bool:
        """The client sends no more. Returns whether to keep the socket half open for answers to its backlog."""
        self._has_left = self._has_eof = True
        self._end_input()
        transport = self._transport
        if transport is None:
            return False
        if (self.core.is_draining or self.core.is_answering) and transport.can_write_eof():
            return True
        self._write_rest(transport)
        self._limit_closing(transport)
        return False

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's signature
        """The socket is gone. Packets that were read from it still take effect."""
        self._transport = None
        self._unsent = None
        self._limit_unsent()
        if not self._has_eof:
            self._end_input()
        self._advance()
        if self._timer:
            self._timer.cancel()
        if self.left is not None:
            self.left(self)

    def _end_input(self) -> None:
        """The end of an idle client can wait its turn. Packets that others may depend on do not."""
        if self.core.state is State.CONNECTED and not (self.core.has_pending_input or self.is_preferred):
            self._outbox.departures.add(self._receive_eof)
        else:
            self._receive_eof()

    def _receive_eof(self) -> None:
        self.core.receive_eof(self._loop.time())
        self._advance()

    def pause_writing(self) -> None:
        """The write buffer is full."""
        self.is_congested = True
        self._limit_unsent()

    def resume_writing(self) -> None:
        """The write buffer has drained."""
        self.is_congested = False
        if self._unsent is None or self._unsent.size <= self._unsent_limit // 4:
            self.is_slow = False
        self.drains += 1
        self._write_unsent()
        if self.core.close_wanted:
            self.changed()
        if self.feed is not None and not self.is_congested:
            self.feed.pump()
        if self.wants_more is not None and not self.is_congested:
            self.wants_more()

    # a WebSocket's side

    def undecoded_changed(self, size: int) -> None:
        """The transport buffers `size` bytes of an incomplete frame; limit that until the client is accepted."""
        self._undecoded_bytes = size
        if self.core.state is State.AWAITING_ACCEPT:
            self._limit_backlog()
        elif (
            self.core.state not in (State.CONNECTED, State.CLOSED)
            and size > self.core.limits.maximum_held_bytes
        ):
            self.log_oversize(size)
            self.disconnect(ReasonCode.PACKET_TOO_LARGE)

    def log_oversize(self, size: int) -> None:
        """Log that a packet or WebSocket message of at least `size` bytes ends the connection."""
        limits = self.core.limits
        if size > limits.maximum_packet_size:
            limit = (
                f"{limits.maximum_packet_size}. Raise NETTY_MAX_PAYLOAD_SIZE (max_packet_size) to accept it"
            )
        else:
            limit = (
                f"{limits.maximum_held_bytes} before authentication. NETTY_MAX_PAYLOAD_SIZE applies after it"
            )
        log.warning(
            "Disconnecting client %s at %s: a packet of %d bytes exceeds the limit of %s",
            repr(self.client_id[:200]) if self.client_id else "(no CONNECT yet)",
            self.peer,
            size,
            limit,
            extra={"client": self.client_id},
        )

    # the gateway's side

    def changed(self) -> None:
        """Schedule a flush of the core's output."""
        if not self._dirty:
            self._dirty = True
            self._outbox.add(self)

    def mount_at(self, mount: MountPoint) -> None:
        """Make an authenticated client one of a tenant, before it asks for its session."""
        self.mount = mount
        self.client_id = mount.client_id(self.client_id)
        self.core.mount_at(mount)

    def waits_outside(self, change: int) -> None:
        """See `sluicemq.identity.waiting`."""
        self.outside_waits += change
        self.changed()

    def react(self) -> None:
        """Handle the core's events and schedule a flush."""
        core = self.core
        handler = self._handler
        while events := core.events_received():  # a handler may cause more events
            for event in events:
                if type(event) is PublishReceived:
                    handler.publish_received(self, event.packet)
                else:
                    _HANDLERS[type(event)](self, event)
            if self._has_freed_slots:  # once for all acknowledgements of a read
                self._has_freed_slots = False
                self._send_more()
        self.changed()

    def _advance(self) -> None:
        """Handle events, then the part of the backlog that is ready.

        Not part of `react`, which handlers re-enter while earlier events are still unhandled.
        """
        self.react()
        core = self.core
        if self.is_backlog_full or core.has_pending_input:
            decoded = 0
            while decoded < _DECODED_AT_ONCE and core.can_resume(publishes_durable=not self.held_bytes):
                self._cancel_stall_timer()
                decoded += max(core.resume(), _PACKET_COST)
                self.react()
            if core.has_backlog and self.held_bytes:
                self.settled = self._publishes_settled
            self._limit_backlog()

    def _publishes_settled(self) -> None:
        self.settled = None
        self.changed()

    def _limit_backlog(self) -> None:
        """Bound the backlog: by pausing an open connection, and by a budget and a timeout for a closed one."""
        core = self.core
        undecoded = self._undecoded_bytes if core.state is State.AWAITING_ACCEPT else 0
        limit = core.limits.maximum_held_bytes
        if core.is_holding and (core.in_flight or self.is_congested):
            # The client may answer each message, and its acknowledgements are behind those answers.
            limit = max(limit, core.limits.maximum_queued_bytes)
        is_full = core.backlog_bytes + undecoded > limit
        if is_full != self.is_backlog_full:
            self.is_backlog_full = is_full
            self._read_as_allowed()
        if not core.is_draining:
            if is_full and self._stall_timer is None and core.state is State.CONNECTED:
                self._stall_timer = self._loop.call_later(_STALL_TIMEOUT, self._shed)
        elif self._drain_timer is None:
            timeout = _DRAIN_TIMEOUT if self._handler.may_drain(self) else 0
            self._drain_timer = self._loop.call_later(timeout, self._abandon)

    def _cancel_stall_timer(self) -> None:
        if self._stall_timer is not None:
            self._stall_timer.cancel()
            self._stall_timer = None

    def _shed(self) -> None:
        self._stall_timer = None
        if not self.core.is_holding:
            self.core.shed()
        self._advance()

    def _abandon(self) -> None:
        if size := self.core.backlog_bytes:
            log.warning(
                "Discarding %d unacknowledged bytes of closed client %r: Kafka or authentication is too slow",
                size,
                self.client_id[:200],
                extra={"client": self.client_id},
            )
        self.disconnect(ReasonCode.SERVER_BUSY)

    def flush(self) -> None:
        """Send the core's output, and schedule packets that were waiting for it."""
        self._dirty = False
        core = self.core
        transport = self._transport
        if self.held_messages is not None:
            self._send_held(self.held_messages)
        if self._early_answer is not None and not core.is_answer_early:
            answer = self._early_answer
            self._early_answer = None
            answer()
        if self._initial is not None:
            if not self._initial.update():
                self._initial = None
            elif self.is_backlog_full:
                self._limit_backlog()
        if core.has_backlog and core.can_resume(publishes_durable=not self.held_bytes):
            self._loop.call_soon(self._advance)
        if self.on_flush is not None:
            self.on_flush()
        if core.is_answering:
            self._await_answers()
        if transport is None or transport.is_closing():
            if core.is_draining:
                core.data_to_send()  # Deliveries must not accumulate for a client that is gone.
            return
        if self.full_window is None and core.is_window_full and core.state is State.CONNECTED:
            self.full_window = FullWindow(self, self._outbox.counters)
        if frames := core.data_to_send():
            self._write_frames(transport, frames)
        if core.close_wanted and not self._lingers and not transport.is_closing():
            self._close(transport)  # once: asyncio's TLS transport fails on a second close

    def _send_held(self, held: HeldMessages) -> None:
        held.release()
        if self.core.state is State.CLOSED:
            self._count_dropped("dropped_disconnected", held.drop_qos_0())
        elif held.is_full:
            self._count_dropped("dropped_slow", held.shed())
        if not held.is_needed:
            self.held_messages = None
        self._limit_unsent()

    def _count_dropped(self, reason: str, count: int) -> None:
        if count:
            self._outbox.counters.drop(reason, self.client_id, count)

    def _await_answers(self) -> None:
        """Keep the socket open for as long as the publishes take. A fenced connection's get no answer."""
        if self._answer_timer is not None:
            self._answer_timer.cancel()
        is_owed_answers = self.unconfirmed and self.held_bytes and not self.is_fenced
        if is_owed_answers and self._transport is not None:
            self._answer_timer = self._loop.call_later(_ANSWER_RECHECK, self.changed)
        else:
            self.core.stop_answering()

    def continue_deliveries(self) -> None:
        """Send the messages that have waited for the in-flight window or a rate limit."""
        self.core.continue_deliveries()
        self.react()
        self._send_more()

    def _send_more(self) -> None:
        if self.feed is not None:
            self.feed.pump()
        if self.wants_more is not None:
            self.wants_more()

    def write_output(self) -> None:
        """Pass the core's output to the socket now. Afterwards that is congested, or nothing waits."""
        transport = self._transport
        if transport is not None and not transport.is_closing() and (frames := self.core.data_to_send()):
            self._write_frames(transport, frames)

    def _write_frames(self, transport: asyncio.Transport, frames: list[bytes]) -> None:
        if not self.is_congested and sum(map(len, frames)) <= WRITE_BYTES:
            self._write(transport, b"".join(frames))
            return
        written = 0
        if (longest := max(map(len, frames))) < _WHOLE_BYTES:  # cheaper per message than `UnsentFrames`
            step = max(1, WRITE_BYTES // longest)
            while written < len(frames) and not self.is_congested and not transport.is_closing():
                self._write(transport, b"".join(frames[written : written + step]))
                written += step
        self._keep_unsent(frames[written:])

    @property
    def buffered_bytes(self) -> int:
        """What the transport has not passed to the socket yet."""
        return self._transport.get_write_buffer_size() if self._transport else 0

    @property
    def _unsent_limit(self) -> int:
        return max(self.max_unsent_bytes - WRITE_BYTES, 0)

    def _keep_unsent(self, frames: list[bytes]) -> None:
        if frames:
            self._unsent = self._unsent or UnsentFrames()
            self._unsent.add(frames, has_aliases=self.core.sends_aliases)
            self._write_unsent()

    def _write_unsent(self) -> None:
        """Afterwards the socket is congested, or nothing waits."""
        transport = self._transport
        unsent = self._unsent
        if transport is not None and unsent is not None:
            while unsent.size and not self.is_congested and not transport.is_closing():
                view = unsent.take_view() if isinstance(transport, TCPTransport) else None
                self._write(transport, view or unsent.take(WRITE_BYTES))
            if not unsent.size:
                self._unsent = None
        self._limit_unsent()

    def _limit_unsent(self) -> None:
        unsent = self._unsent
        size = unsent.size if unsent else 0
        answer_bytes = unsent.answer_bytes if unsent else 0
        self.is_slow = self.is_congested and (self.is_slow or size >= self._unsent_limit)
        is_held_back = answer_bytes > _UNREAD_ANSWER_BYTES
        if is_held_back != self._is_held_back:
            self._is_held_back = is_held_back
            self._read_as_allowed()
        if self._budget is not None:
            held_bytes = self.held_messages.droppable_bytes if self.held_messages else 0
            self._budget.charge(self, held_bytes + (unsent.droppable_bytes if unsent else 0))

    def drop_unsent(self) -> int:
        """Drop the unsent QoS 0 messages, to free the node's budget."""
        self.is_slow = self.is_congested
        dropped = self.held_messages.drop_qos_0() if self.held_messages else 0
        return dropped + (self._unsent.drop_qos0() if self._unsent else 0)

    def _write_rest(self, transport: asyncio.Transport) -> None:
        """Before closing. Without QoS 0, which the transport would hold outside the node's budget."""
        unsent = self._unsent
        self._unsent = None
        if unsent is not None:
            self._outbox.counters.drop("dropped_slow", self.client_id, unsent.drop_qos0())
            self._write(transport, unsent.take(unsent.size))
            self._limit_unsent()

    def _write(self, transport: asyncio.Transport, data: bytes | memoryview) -> None:
        size = len(data)
        self.bytes_out += size
        self._outbox.counters.bytes_sent += size
        transport.write(data)

    def _limit_closing(self, transport: asyncio.Transport) -> None:
        """A closing transport would wait for ever for a client that does not read."""
        if transport.get_write_buffer_size():
            self._loop.call_later(_CLOSE_TIMEOUT, transport.abort)

    def _close(self, transport: asyncio.Transport) -> None:
        """Close the socket so that the client can read all output.

        Closing with unread input resets the connection, which can lose a DISCONNECT. So half-close, and discard input
        until the client closes.
        """
        if self._unsent is not None and self._unsent.size - self._unsent.droppable_bytes > _LAST_WRITE_BYTES:
            if not self._is_closing:
                self._is_closing = True
                self._loop.call_later(_CLOSE_TIMEOUT, transport.abort)
            return  # `resume_writing` leads here again
        closes_at_once = self._has_left or self._is_held_back
        self._write_rest(transport)
        if closes_at_once or not transport.can_write_eof():
            transport.close()
            self._limit_closing(transport)
            return
        self.resume_reading()
        self._lingers = True
        try:
            transport.write_eof()
        except OSError:  # the client has reset the connection
            transport.abort()
            return
        if self._timer:
            self._timer.cancel()
        self._timer = self._loop.call_later(_CLOSE_TIMEOUT, transport.abort)

    def disconnect(self, reason: ReasonCode) -> None:
        """End the connection from our side."""
        self.core.disconnect(reason)
        self.react()

    def disconnect_after_backlog(self, reason: ReasonCode, *, acknowledged: bool = False) -> None:
        """End the connection once the packets received so far have taken effect, or are also acknowledged."""
        self.core.disconnect_after_backlog(reason, acknowledged=acknowledged)
        self._advance()

    def accepted(self) -> None:
        """After the core has accepted the client, handle pipelined packets and start the keep alive."""
        self.core.resize_window(first_window(self.core))
        self._handler.accepted(self)
        self._advance()
        self._watch_deadline()

    def send_first(self, progress: Progress) -> None:
        """Have the client's next packets wait for messages that its CONNECT or SUBSCRIBE brings (I15)."""
        if progress() is not None and self.core.state is not State.CLOSED:
            self._initial = self._initial or InitialMessages(self)
            self._initial.add(progress)

    @property
    def has_initial_messages(self) -> bool:
        """Whether some of those are still unsent."""
        return self._initial is not None

    def postpone_answer(self, answer: Callable[[], None], *, has_messages: bool = False) -> bool:
        """Whether a SUBACK or UNSUBACK must wait for such messages, or for its turn before it brings its own.

        If so, `answer` is called when it need not.
        """
        if has_messages and self.core.is_answer_early:
            self._early_answer = answer
            return True
        if (
            self._initial is None
            or not self.core.has_unconfirmed_changes
            or not self._initial.postpone(answer)
        ):
            return False
        self.changed()
        return True

    def registered(self) -> None:
        """The cluster has granted the session of a client that was accepted provisionally."""
        self._handler.registered(self)

    def reject(self, reason: ReasonCode) -> None:
        """Reject a pending CONNECT."""
        self.core.reject(reason)
        self.react()

    def turn_away(self) -> None:
        """Close it without a CONNACK, for a cause that will pass. Some clients never retry after a refusal."""
        self._outbox.counters.connects_turned_away += 1
        self.disconnect(ReasonCode.SERVER_BUSY)

    def disconnect_soon(self, reason: ReasonCode) -> None:
        """Disconnect in the next loop iteration; for callers that iterate over connections."""
        self._loop.call_soon(self.disconnect, reason)

    def pause_reading(self) -> None:
        """Read no more from the client until `resume_reading`; its keep alive does not run meanwhile."""
        if not self.is_paused and self._transport and not self._transport.is_closing():
            self.is_paused = True
            self._read_as_allowed()

    def resume_reading(self) -> None:
        """Resume reading."""
        if self.is_paused and self._transport and not self._transport.is_closing():
            self.is_paused = False
            self._read_as_allowed()

    def _read_as_allowed(self) -> None:
        transport = self._transport
        if transport is None or transport.is_closing() or self._has_eof:
            return
        is_wanted = not (self.is_paused or self.is_backlog_full or self._is_held_back)
        if is_wanted and not transport.is_reading():
            transport.resume_reading()
        elif not is_wanted and transport.is_reading():
            transport.pause_reading()

    @property
    def tracer(self) -> Tracer | None:
        """The node's tracer while a trace is active."""
        return None if self._tracing is None else self._tracing.active

    @property
    def peer(self) -> str:
        """The client's address, for logs."""
        return str(self._address or "(gone)")

    @property
    def host(self) -> str:
        """The client's host; empty if unknown."""
        name = self._address
        return str(name[0]) if isinstance(name, tuple) else ""

    @property
    def certificates(self) -> tuple[bytes, ...]:
        """The verified client certificate chain in DER, leaf first; empty without TLS or after closing."""
        return peer_chain(self._transport.get_extra_info("ssl_object")) if self._transport else ()

    @property
    def _address(self) -> object:
        if self._transport is None or self.origin is not None:
            return self.origin
        return self._transport.get_extra_info("peername")

    def _watch_deadline(self) -> None:
        """Keep a timer at or before the core's deadline, so that incoming data need not reset it."""
        deadline = self.core.deadline()
        if deadline is None or self._transport is None:
            return
        if self._timer is not None:
            if self._timer.when() <= deadline:
                return
            self._timer.cancel()
        self._timer = self._loop.call_at(deadline, self._check_deadline)

    def _check_deadline(self, was_unread: bool = False) -> None:
        """A pause of ours postpones the deadline, because a PINGREQ may be unread. One of the client's does not."""
        self._timer = None
        is_unread = (self.is_paused or self.is_backlog_full) and not self._is_held_back
        now = self._loop.time()
        deadline = self.core.deadline()
        if deadline is None or now < deadline or self._transport is None:
            self._watch_deadline()
        elif is_unread or was_unread:  # reading may have resumed only just now
            self._timer = self._loop.call_at(now + 1.0, self._check_deadline, is_unread)
        else:
            self.core.handle_timeout(now)
            self._advance()

    def _connect_received(self, event: ConnectReceived) -> None:
        # The socket may close before the CONNACK.
        self.origin = cast("tuple[str, int] | None", self._address)
        self._handler.connect_received(self, event)
        self._watch_deadline()

    def _auth_received(self, event: AuthReceived) -> None:
        self._handler.auth_received(self, event)

    def _subscribe_received(self, event: SubscribeReceived) -> None:
        self._handler.subscribe_received(self, event)

    def _unsubscribe_received(self, event: UnsubscribeReceived) -> None:
        self._handler.unsubscribe_received(self, event)

    def _disconnect_received(self, event: DisconnectReceived) -> None:
        self._has_left = True
        expiry = event.properties.session_expiry_interval
        if self.handle is not None and expiry is not None:
            self.handle.prolong(expiry)

    def _delivery_completed(self, event: DeliveryCompleted) -> None:
        if (tracer := self.tracer) is not None:
            tracer.completed(self, event)
        if self.full_window is not None:
            self.full_window.acknowledged()
        if self.feed is not None:
            self.feed.completed(event)
        self._has_freed_slots = True

    def _delivery_received(self, event: DeliveryReceived) -> None:
        if self.feed is not None:
            self.feed.received(event)
            self._has_freed_slots = True  # An APPLICATION's bytes in flight have fallen.

    def _release_received(self, event: ReleaseReceived) -> None:
        self._handler.release_received(self, event)

    def _ended(self, event: ConnectionEnded) -> None:
        if self._initial is not None:
            self._initial.close()
        if self.full_window is not None:
            self.full_window.close()
        self._initial = None
        self._early_answer = None
        self.feed = None
        self._cancel_stall_timer()
        if self._drain_timer is not None:
            self._drain_timer.cancel()
        self._limit_backlog()
        self._handler.ended(self, event)

    def _publish_dropped(self, _event: PublishDropped) -> None:
        self._outbox.counters.dropped_publishes += 1

    def _oversize_received(self, event: OversizeReceived) -> None:
        self.log_oversize(event.size)

    def _delivery_dropped(self, event: DeliveryDropped) -> None:
        count_dropped(self._outbox.counters, event.outcome, self.client_id)


_HANDLERS: dict[type, Callable[[Connection, Any], None]] = {
    ConnectReceived: Connection._connect_received,
    SubscribeReceived: Connection._subscribe_received,
    UnsubscribeReceived: Connection._unsubscribe_received,
    PublishDropped: Connection._publish_dropped,
    OversizeReceived: Connection._oversize_received,
    ConnectionEnded: Connection._ended,
    DeliveryCompleted: Connection._delivery_completed,
    DeliveryReceived: Connection._delivery_received,
    ReleaseReceived: Connection._release_received,
    DeliveryDropped: Connection._delivery_dropped,
    DisconnectReceived: Connection._disconnect_received,
    AuthReceived: Connection._auth_received,
}
