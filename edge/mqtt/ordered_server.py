"""A server connection whose client's packets take effect in the order they were sent (I15).

The application completes publishes and subscription changes asynchronously and independently of each other. So a
packet that depends on unfinished work waits in a backlog, with the packets behind it:

===========================  ======================================================================
packet                       waits until
===========================  ======================================================================
PUBLISH                      earlier SUBSCRIBEs and UNSUBSCRIBEs are confirmed
SUBSCRIBE, UNSUBSCRIBE       earlier publishes are durable, and the opposite changes are confirmed
PUBLISH, PUBREL              the earlier packet with the same packet identifier is answered
DISCONNECT, EOF, an error    the CONNECT is accepted and earlier subscription changes are confirmed
===========================  ======================================================================

Consecutive packets of one kind are pipelined. PINGREQ, AUTH and acknowledgements of deliveries bypass the backlog.
A change that begins takes along the waiting ones that concern other topics (``look_ahead``).

``hold_packets`` makes the first three rows and PINGREQ also wait for messages that the application has yet to deliver.
While subscription changes cannot complete, ``defer_changes`` sets them aside, so that publishes are still answered.

A connection can end, for any reason, while some of its publishes are not durable yet. The client would resend those,
and if the reason recurs, for ever. So it ``is_answering`` them first, and closes at ``stop_answering``.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar, cast

from edge.mqtt.errors import PacketTooLargeError, RemoteProtocolError
from edge.mqtt.events import OversizeReceived, PublishDropped
from edge.mqtt.inflight import Inbound
from edge.mqtt.limits import ServerLimits
from edge.mqtt.look_ahead import BEGUN, MOST_PACKETS, Answer, Change, LookAhead, independent_changes
from edge.mqtt.packets import Connect, Disconnect, Packet, PingReq, Publish, PubRel, SubAck, UnsubAck
from edge.mqtt.protocol import PacketType
from edge.mqtt.reading import READERS, STEP_BYTES, read_in_steps
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.server import ServerConnection
from edge.mqtt.states import RECEIVABLE_BITS, Side, State
from edge.mqtt.wire import Handler

_ALL = RECEIVABLE_BITS[Side.SERVER, State.CONNECTED]
_CHANGES = 1 << PacketType.SUBSCRIBE | 1 << PacketType.UNSUBSCRIBE
_ORDERED = _CHANGES | 1 << PacketType.PUBLISH | 1 << PacketType.PUBREL
_OVERHEAD = 128  # bytes that a waiting packet costs besides its body
_MAX_CHANGES = 1_000  # unconfirmed SUBSCRIBEs and UNSUBSCRIBEs; decoding them must not stall the caller
_MAX_HELD_PINGS = 1_000  # answering them must not stall the caller either


@dataclass(slots=True)
class DeferredChanges:
    """The SUBSCRIBEs and UNSUBSCRIBEs that a connection has set aside: undecoded, and up to a size (I10)."""

    limit: int
    holds_qos2: bool = False
    """Whether the session's inbound QoS 2 state is unknown, so that neither PUBLISH nor PUBREL can be answered."""
    frames: list[tuple[int, bytes]] = field(default_factory=list)
    size: int = 0

    @property
    def has_overflowed(self) -> bool:
        """Whether packets were dropped."""
        return self.size > self.limit

    def add(self, frame: tuple[int, bytes], size: int) -> None:
        """Keep a packet if it fits."""
        self.size += size
        if not self.has_overflowed:
            self.frames.append(frame)

    def blocks(self, first: int) -> bool:
        """Whether the packet with this first byte must wait."""
        kind = first >> 4
        qos = first >> 1 & 3
        is_of_qos_2 = kind == PacketType.PUBREL or (kind == PacketType.PUBLISH and qos == 2)
        return self.holds_qos2 and is_of_qos_2


class OrderedServerConnection(ServerConnection):
    """Adds the backlog. Call ``resume`` when ``can_resume``, and stop reading while ``backlog_bytes`` is high."""

    __slots__ = (
        "_ahead",
        "_backlog",
        "_backlog_bytes",
        "_change_bytes",
        "_change_kind",
        "_changes",
        "_decoding",
        "_deferred",
        "_ending",
        "_ends_acknowledged",
        "_goodbye",
        "_held_pings",
        "_is_holding",
        "_is_shedding",
        "_is_will_discarded",
        "_keeps_connect",
        "_repeated",
    )

    def __init__(self, limits: ServerLimits, now: float | None = None) -> None:
        self._backlog: deque[tuple[int, bytes]] | None = None  # None when empty: a deque costs 600 bytes
        self._backlog_bytes = 0
        self._repeated: Publish | PubRel | None = None  # ahead of the backlog; waits for its identifier
        self._ending: Callable[[], None] | None = None  # behind the backlog
        self._goodbye: Disconnect | None = None  # behind the last answers
        self._decoding: Iterator[Packet | None] | None = None  # of the backlog's first packet
        self._deferred: DeferredChanges | None = None
        self._changes: list[tuple[Change, int]] = []  # unconfirmed, with their sizes
        self._ahead: LookAhead | None = None
        self._change_bytes = 0
        self._change_kind = 0
        self._held_pings = 0
        self._is_holding = False
        self._keeps_connect = False
        self._is_will_discarded = False
        self._is_shedding = False
        self._ends_acknowledged = False
        super().__init__(limits, now)

    @property
    def has_backlog(self) -> bool:
        """Whether a packet, or the end of the connection, is waiting."""
        return (self._backlog or self._repeated or self._ahead or self._ending) is not None

    @property
    def has_pending_input(self) -> bool:
        """Whether ending the connection now would discard something that the client sent."""
        # Runs after every read. The framer holds whole packets only while nothing is receivable.
        return self.has_backlog or (not self._receivable and self._framer.buffered > 0)

    @property
    def backlog_bytes(self) -> int:
        """The size of the waiting packets, including those sent before the CONNACK."""
        return self._framer.buffered if self.state is State.AWAITING_ACCEPT else self._backlog_bytes

    @property
    def is_draining(self) -> bool:
        """Whether the input has ended, and the connection ends after its backlog."""
        return self._ending is not None

    @property
    def unanswered(self) -> int:
        """How many of the client's packets are in progress, or wait for those."""
        return self.unfinished + self._changes_in_turn + len(self._backlog or ())

    @property
    def is_answer_early(self) -> bool:
        """Whether the next SUBACK or UNSUBACK would wait for earlier publishes, so that messages could pass it."""
        return self._ahead is not None and self._ahead.unconfirmed > 0 and not self._changes_in_turn

    @property
    def _changes_in_turn(self) -> int:
        """The unconfirmed changes that precede the whole backlog."""
        return len(self._changes) - (self._ahead.unconfirmed if self._ahead else 0)

    @property
    def has_unconfirmed_changes(self) -> bool:
        """Whether the application has yet to confirm a SUBSCRIBE or UNSUBSCRIBE."""
        return bool(self._changes)

    @property
    def has_deferred_changes(self) -> bool:
        """Whether one was set aside and has not been restored; also after the end."""
        return self._deferred is not None and self._deferred.size > 0

    @property
    def is_holding(self) -> bool:
        """Whether ``hold_packets`` is in effect."""
        return self._is_holding

    @property
    def has_held_pings(self) -> bool:
        """Whether a PINGREQ waits because of that."""
        return self._held_pings > 0

    def hold_packets(self) -> None:
        """Answer nothing until ``release_packets``; acknowledgements are still read. Ignored while deferring."""
        self._is_holding = self._deferred is None
        self._update_receivable()

    def release_packets(self) -> None:
        """End ``hold_packets``. Then ask ``can_resume``."""
        self._is_holding = False
        self.answer_pings()
        self._update_receivable()

    def answer_pings(self) -> None:
        """Answer the PINGREQs that are held."""
        count = self._held_pings
        self._held_pings = 0
        if self.state is State.CONNECTED:
            for _ in range(count):
                super()._on_pingreq(PingReq())

    def can_resume(self, *, publishes_durable: bool) -> bool:
        """Whether ``resume`` would make progress."""
        if self.state is not State.CONNECTED:
            return False
        if self._are_answers_next:
            return publishes_durable
        if self._repeated is not None:
            return not self._is_unanswered(self._repeated.packet_id)
        if self._backlog:
            return not self._is_holding and self._can_process(*self._backlog[0], publishes_durable)
        are_publishes_settled = publishes_durable or not self._ends_acknowledged
        are_changes_settled = self._deferred is not None or not self._changes
        return self._ending is not None and are_publishes_settled and are_changes_settled

    @property
    def _are_answers_next(self) -> bool:
        """Whether answers of early changes must be sent before the backlog moves on."""
        if (ahead := self._ahead) is None or not ahead.unsent:
            return False
        if not self._backlog or self._repeated or self._is_holding or not ahead.packets_left:
            return True
        first, body = self._backlog[0]
        return bool(_CHANGES >> (first >> 4) & 1) and not (body is BEGUN and ahead.confirmed)

    def _can_process(self, first: int, body: bytes, publishes_durable: bool) -> bool:
        if self._deferred is not None:
            return not self._deferred.blocks(first)
        if self._ahead is not None and body is BEGUN:
            return publishes_durable or bool(self._ahead.confirmed)
        kind = first >> 4
        if _CHANGES >> kind & 1:
            return (
                publishes_durable
                and (kind == self._change_kind or not self._changes)
                and len(self._changes) < _MAX_CHANGES
                and self._change_bytes <= self.limits.maximum_held_bytes
            )
        return kind == PacketType.PUBREL or not self._changes_in_turn

    def resume(self) -> int:
        """Process the first waiting packet. Handle ``events_received`` before asking ``can_resume`` again.

        Returns:
            The bytes of filters decoded, so that the caller can yield to others. A large packet takes several calls.
        """
        decoded = 0
        self._is_shedding = False
        if self._ahead is not None and self._are_answers_next:
            self._send_answers(self._ahead.take_unsent())
            return decoded
        repeated = self._repeated
        self._repeated = None
        try:
            if isinstance(repeated, Publish):
                self._dispatch[PacketType.PUBLISH](self, repeated)
            elif repeated is not None:
                self._on_pubrel(repeated)
            elif self._backlog:
                decoded = self._process(self._backlog)
            elif self._ending is not None:
                self.answer_pings()
                self._ending()
        except RemoteProtocolError as error:
            self._end_look_ahead()
            self._discard_backlog()
            self._fail(error)
        self._backlog = self._backlog or None
        self._update_receivable()
        return decoded

    def shed(self) -> None:
        """Drop waiting QoS 0 publishes, and new ones until the backlog moves, so that pings can be read."""
        self._is_shedding = True
        frames = self._backlog or ()
        self._backlog = None
        self._backlog_bytes = 0
        for first, body in frames:
            self._on_unexpected(first, body)

    def defer_changes(self, *, holds_qos2: bool = False) -> None:
        """Let later packets pass SUBSCRIBE and UNSUBSCRIBE. With ``holds_qos2``, QoS 2 and what follows it wait."""
        self._end_look_ahead()
        if self._deferred is None:
            self._deferred = DeferredChanges(self.limits.maximum_held_bytes)
            self._decoding = None
        self._deferred.holds_qos2 = holds_qos2
        self.release_packets()

    def restore_changes(self) -> bool:
        """Put the deferred packets first in the backlog. False if some were dropped: disconnect the client then."""
        deferred = self._deferred
        if deferred is not None and deferred.has_overflowed:
            return False
        self._deferred = None
        if deferred is not None and deferred.frames:
            self._backlog = deque([*deferred.frames, *(self._backlog or ())])
            self._backlog_bytes += deferred.size
        self._update_receivable()
        return True

    def keep_connect(self) -> None:
        """Have the CONNECT take effect even if the client closes without sending anything else."""
        self._keeps_connect = True

    def disconnect_after_backlog(self, reason: int, *, acknowledged: bool = False) -> None:
        """Ignore further input, and disconnect when the packets so far have taken effect, or are also acknowledged."""
        self._ends_acknowledged |= acknowledged
        if self.state is not State.CLOSED and self._ending is None:
            self._ending = partial(self.disconnect, reason)

    def stop_answering(self) -> None:
        """End ``is_answering``: send the DISCONNECT, if there is one, and have the transport closed."""
        if self._goodbye is not None:
            self._send(self._goodbye)
        self._goodbye = None
        self.is_answering = False
        self.close_wanted = True

    def receive_data(self, data: bytes, now: float) -> None:
        """Take bytes from the client, unless its input has ended."""
        if self._ending is None:
            super().receive_data(data, now)

    def receive_eof(self, now: float) -> None:
        """End the connection after its backlog.

        A lone CONNECT without a will is abandoned, so that clients that time out do not add to an overload.
        """
        needs_accept = self.state is State.AWAITING_ACCEPT and (self._keeps_connect or self.has_pending_input)
        if self.state is not State.CONNECTED and not needs_accept:
            super().receive_eof(now)
        elif self._ending is None:
            self._ending = partial(super().receive_eof, now)

    def deadline(self) -> float | None:
        """When to call ``handle_timeout``. The keep alive stops with the input."""
        return None if self._ending else super().deadline()

    def confirm_subscribe(self, packet_id: int, reasons: Sequence[int]) -> None:
        """Send SUBACK. Then ask ``can_resume``."""
        self._change_confirmed(SubAck(packet_id, tuple(reasons)))

    def confirm_unsubscribe(self, packet_id: int, reasons: Sequence[int]) -> None:
        """Send UNSUBACK. Then ask ``can_resume``."""
        self._change_confirmed(UnsubAck(packet_id, tuple(reasons)))

    def confirm_publish(
        self, packet_id: int, reason: int = ReasonCode.SUCCESS, reason_string: str | None = None
    ) -> None:
        """Send PUBACK or PUBREC, after the answers to earlier packets."""
        if self._ahead is not None:
            self._send_answers(self._ahead.take_unsent(before=packet_id))
        super().confirm_publish(packet_id, reason, reason_string)

    def _change_confirmed(self, answer: Answer) -> None:
        is_early = self.is_answer_early
        self._change_bytes -= self._changes.pop(0)[1]
        self._is_shedding = False
        if self._ahead is not None and is_early:
            self._ahead.unconfirmed -= 1
            self._ahead.confirmed.append(answer)
        else:
            self._send_answers([answer])

    def _send_answers(self, answers: Iterable[Answer]) -> None:
        for answer in answers:
            if self.state is not State.CLOSED:
                self._send(answer)
        if self._ahead is not None and self._ahead.is_over:
            self._ahead = None
        self._update_receivable()

    def _enter(self, state: State) -> None:
        super()._enter(state)
        self._update_receivable()

    def _update_receivable(self) -> None:
        """Divert packets that may have to wait to ``_on_unexpected``, at no cost to the others."""
        if self.state is State.CONNECTED:
            may_wait = self._changes if self._deferred is None else self._deferred.holds_qos2
            is_blocked = self._backlog or self._repeated or self._ahead or may_wait or self._is_holding
            self._receivable = _ALL & ~(_ORDERED if is_blocked else _CHANGES)

    def _on_unexpected(self, first: int, body: bytes) -> None:
        if self.state is not State.CONNECTED or not _ORDERED >> (first >> 4) & 1:
            super()._on_unexpected(first, body)
        elif self._is_shedding and self._is_droppable(first, body):
            self._events.append(PublishDropped())
        else:
            if self._backlog is None:
                self._backlog = deque()
            self._backlog.append((first, body))
            self._backlog_bytes += len(body) + _OVERHEAD
            self._receivable &= ~_ORDERED

    def _is_droppable(self, first: int, body: bytes) -> bool:
        """Whether this is a valid QoS 0 publish that defines no topic alias."""
        if first >> 4 != PacketType.PUBLISH:
            return False
        try:
            packet = READERS[PacketType.PUBLISH](first, body, self._version)
        except RemoteProtocolError:
            return False
        return isinstance(packet, Publish) and not (
            packet.qos or (packet.topic and packet.properties.topic_alias)
        )

    def _process(self, backlog: deque[tuple[int, bytes]]) -> int:
        first, body = backlog[0]
        if self._ahead is not None and body is BEGUN:
            self._pop(backlog)
            self._reach_placeholder(self._ahead)
        elif not _CHANGES >> (first >> 4) & 1:
            packet = READERS[first >> 4](*self._pop(backlog), self._version)
            self._dispatch[first >> 4](self, packet)
            if self._ahead and self._ahead.unsent and isinstance(packet, Publish) and not self._repeated:
                self._ahead.unsent.append(packet.packet_id)
        elif self._deferred is not None:
            self._deferred.add(self._pop(backlog), len(body) + _OVERHEAD)
        else:
            self._decoding = self._decoding or read_in_steps(first, body, self._version)
            if (change := next(self._decoding)) is not None:
                self._decoding = None
                self._change_kind = first >> 4
                self._begin_change(cast(Change, change), *self._pop(backlog))
                self._look_ahead(backlog)
            return min(len(body), STEP_BYTES)
        return 0

    def _pop(self, backlog: deque[tuple[int, bytes]]) -> tuple[int, bytes]:
        self._backlog_bytes -= len(backlog[0][1]) + _OVERHEAD
        if self._ahead is not None:
            self._ahead.packets_left -= 1
        return backlog.popleft()

    def _begin_change(self, change: Change, first: int, body: bytes) -> None:
        self._changes.append((change, len(body)))
        self._change_bytes += len(body)
        self._dispatch[first >> 4](self, change)

    def _look_ahead(self, backlog: deque[tuple[int, bytes]]) -> None:
        if not backlog or backlog[0][0] >> 4 == self._change_kind or self._change_bytes > STEP_BYTES:
            return
        unconfirmed = [change for change, _ in self._changes]
        if found := list(independent_changes(unconfirmed, backlog, self._version, self._aliases or {})):
            self._ahead = LookAhead(len(found), min(len(backlog), MOST_PACKETS))
            self._change_kind = 0  # of both kinds, so any further change waits for them
        for position, change in found:
            first, body = backlog[position]
            backlog[position] = first, BEGUN
            self._backlog_bytes -= len(body)
            self._begin_change(change, first, body)

    def _reach_placeholder(self, ahead: LookAhead) -> None:
        if ahead.confirmed:
            ahead.unsent.append(ahead.confirmed.popleft())
        else:  # all before it is durable, so it is an ordinary change now
            ahead.unconfirmed -= 1
            self._ahead = None if ahead.is_over else ahead

    def _end_look_ahead(self) -> None:
        """Answer early changes without waiting for their turn, which may never come."""
        ahead = self._ahead
        self._ahead = None
        if ahead is not None:
            self._backlog = deque(frame for frame in self._backlog or () if frame[1] is not BEGUN) or None
            self._backlog_bytes -= (ahead.unconfirmed + len(ahead.confirmed)) * _OVERHEAD
            self._send_answers([*ahead.take_unsent(), *ahead.confirmed])

    def _is_unanswered(self, packet_id: int) -> bool:
        return self._inbound.get(packet_id) not in (None, Inbound.QOS_2_CONFIRMED)

    def _on_connect(self, packet: Connect) -> None:
        self._keeps_connect = packet.will is not None
        super()._on_connect(packet)

    def _on_repeated_publish(self, packet: Publish, known: Inbound) -> None:
        if self._is_unanswered(packet.packet_id):
            self._repeated = packet
            self._update_receivable()
        else:
            super()._on_repeated_publish(packet, known)

    def _on_pubrel(self, packet: PubRel) -> None:
        if self._is_unanswered(packet.packet_id):
            self._repeated = packet
            self._update_receivable()
        else:
            super()._on_pubrel(packet)

    def _on_pingreq(self, packet: PingReq) -> None:
        if self._is_holding and self._held_pings < _MAX_HELD_PINGS:
            self._held_pings += 1
        else:
            super()._on_pingreq(packet)

    def _on_disconnect(self, packet: Disconnect) -> None:
        self._is_will_discarded = packet.reason_code == ReasonCode.SUCCESS
        self._end_after_backlog(partial(super()._on_disconnect, packet))

    def _fail(self, error: RemoteProtocolError) -> None:
        if isinstance(error, PacketTooLargeError):
            self._events.append(OversizeReceived(error.size))
        self._is_will_discarded = False
        self._end_after_backlog(partial(super()._fail, error))

    def _end_after_backlog(self, ending: Callable[[], None]) -> None:
        if self.state is State.CONNECTED:
            self._ending = ending  # An ending that this replaces came later in the stream.
            self._stop_reading()
        else:
            ending()

    def _end(self, reason_code: int | None, *, will_wanted: bool) -> None:
        self._discard_backlog()
        if self._deferred is not None:
            self._deferred.frames.clear()
        was_open = self.state is State.CONNECTED
        super()._end(reason_code, will_wanted=will_wanted and not self._is_will_discarded)
        if was_open and self.unfinished:
            self.is_answering = True
            self.close_wanted = False

    def _say_goodbye(self, packet: Disconnect) -> None:
        if self.unfinished:
            self._goodbye = packet
        else:
            self._send(packet)

    def _discard_backlog(self) -> None:
        self._backlog = None
        self._ahead = None
        self._decoding = None
        self._repeated = None
        self._ending = None
        self._backlog_bytes = 0

    _handlers: ClassVar[dict[int, Handler]] = {
        **ServerConnection._handlers,
        PacketType.CONNECT: _on_connect,
        PacketType.PUBREL: _on_pubrel,
        PacketType.PINGREQ: _on_pingreq,
        PacketType.DISCONNECT: _on_disconnect,
    }
