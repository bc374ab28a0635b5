"""The packet layer of a connection: framing, state and protocol errors, without the publish flows.

It has no I/O and no clock. Pass bytes and the time to ``receive_data``. After every call, the I/O layer checks
``events_received``, ``data_to_send``, ``close_wanted`` and ``deadline``.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, ClassVar

from edge.mqtt.errors import RemoteProtocolError, violation
from edge.mqtt.events import ConnectionEnded, Event
from edge.mqtt.framing import Framer
from edge.mqtt.message import V5_FLAG
from edge.mqtt.packets import ConnAck, Disconnect, Packet, PingReq, PingResp, Publish
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.protocol import MAXIMUM_REMAINING_LENGTH, PacketType, ProtocolVersion
from edge.mqtt.reading import READERS
from edge.mqtt.states import RECEIVABLE_BITS, Side, State
from edge.mqtt.writing import write_packet

UNLIMITED_PACKET_SIZE = MAXIMUM_REMAINING_LENGTH + 5
"""A packet cannot be larger."""
_MAY_ALWAYS_EXPLAIN = (ConnAck, Publish, Disconnect)
"""Packets with Reason String and User Properties even when Request Problem Information is 0 [MQTT-3.1.2-29]."""

Handler = Callable[[Any, Any], None]


class Wire:
    """A connection without its flows; ``Connection`` adds them.

    Args:
        maximum_packet_size: The largest packet in bytes that we accept.
        version: The version, as far as it is known.
        state: The state to start in.
    """

    __slots__ = (
        "_dispatch",
        "_events",
        "_frame_flags",
        "_framer",
        "_last_packet_at",
        "_may_explain",
        "_now",
        "_output",
        "_peer_maximum",
        "_receivable",
        "_version",
        "close_wanted",
        "end_detail",
        "state",
    )

    state: State
    """The connection's protocol state. Only ``_enter`` changes it."""
    _side: ClassVar[Side]
    _handlers: ClassVar[dict[int, Handler]]

    def __init__(self, maximum_packet_size: int, version: ProtocolVersion, state: State) -> None:
        self._dispatch = self._handlers
        self._framer = Framer(maximum_packet_size)
        self._version = version
        self._frame_flags = 0
        self._events: list[Event] = []
        self._output: list[bytes] = []
        self._now = 0.0
        self._last_packet_at = 0.0
        self._peer_maximum = UNLIMITED_PACKET_SIZE
        self._may_explain = True
        self.close_wanted = False
        """True: write what ``data_to_send`` has, then close the transport."""
        self.end_detail = ""
        """What the reason code of its end leaves unsaid, for operators."""
        self._enter(state)

    # What the I/O side calls ------------------------------------------------------------------------------------------

    def receive_data(self, data: bytes, now: float) -> None:
        """Take bytes from the peer. Then drain ``events_received`` and ``data_to_send``."""
        if self.state is State.CLOSED:
            return
        self._now = now
        self._framer.feed(data)
        self._read_frames()

    def receive_eof(self, now: float) -> None:
        """The peer or the network ended the stream. Then drain ``events_received`` and close."""
        self._now = now
        self._end(None, will_wanted=self.state is State.CONNECTED)

    def events_received(self) -> list[Event]:
        """Drain the pending events."""
        events = self._events
        if events:
            self._events = []
        return events

    def data_to_send(self) -> list[bytes]:
        """Drain the pending output, in order."""
        output = self._output
        if output:
            self._output = []
        return output

    @property
    def version(self) -> ProtocolVersion:
        """The protocol version; meaningless before CONNECT."""
        return self._version

    @property
    def last_packet_at(self) -> float:
        """When the peer's last packet was read."""
        return self._last_packet_at

    # Reading and ending -----------------------------------------------------------------------------------------------

    def _enter(self, state: State) -> None:
        self.state = state
        self._receivable = RECEIVABLE_BITS[self._side, state]

    def _use_version(self, version: ProtocolVersion) -> None:
        self._version = version
        self._frame_flags = V5_FLAG if version is ProtocolVersion.V5 else 0
        self._framer.use_version(version)

    def _read_frames(self) -> None:
        """Handle all packets that are complete and may be read in this state."""
        next_frame = self._framer.next_frame
        handlers = self._dispatch
        try:
            while self._receivable:
                frame = next_frame()
                if frame is None:
                    return
                first, body = frame
                kind = first >> 4
                self._last_packet_at = self._now  # [MQTT-3.1.2-22]: only complete packets count
                if self._receivable >> kind & 1:
                    handlers[kind](self, READERS[kind](first, body, self._version))
                else:
                    self._on_unexpected(first, body)
        except RemoteProtocolError as error:
            self._fail(error)

    def _on_unexpected(self, first: int, _body: bytes, /) -> None:
        raise violation(f"{PacketType(first >> 4).name} must not be sent now")

    def _stop_reading(self) -> None:
        self._receivable = 0
        self._framer = Framer(0)

    def _fail(self, error: RemoteProtocolError) -> None:
        """The one place where a peer's fault becomes a reason code on the wire [MQTT-4.13.1-1]."""
        self.end_detail = error.message
        if self.state is State.CONNECTED and self._version is ProtocolVersion.V5:
            self._say_goodbye(Disconnect(error.reason_code, explained(error.message)))
        self._end(error.reason_code, will_wanted=self.state is State.CONNECTED)

    def _say_goodbye(self, packet: Disconnect) -> None:
        self._send(packet)

    def _end(self, reason_code: int | None, *, will_wanted: bool) -> None:
        if self.state is State.CLOSED:
            return
        self._enter(State.CLOSED)
        self._stop_reading()
        self.close_wanted = True
        self._events.append(ConnectionEnded(reason_code, will_wanted))

    def _send(self, packet: Packet) -> bool:
        """Write a packet, omitting diagnostics that are unwanted or do not fit. False if it is still too large."""
        if not self._may_explain and not isinstance(packet, _MAY_ALWAYS_EXPLAIN):
            packet = _terse(packet)
        frame = write_packet(packet, self._version)
        if len(frame) > self._peer_maximum:
            frame = write_packet(_terse(packet), self._version)  # [MQTT-3.4.2-2], [MQTT-3.9.2-1] and the like
            if len(frame) > self._peer_maximum:
                return False  # [MQTT-3.1.2-24]
        self._output.append(frame)
        return True


def explained(reason_string: str | None) -> Properties:
    """Properties with a Reason String, if there is one."""
    return NO_PROPERTIES if reason_string is None else Properties(reason_string=reason_string)


def _terse(packet: Packet) -> Packet:
    """The packet without Reason String and User Properties."""
    if isinstance(packet, PingReq | PingResp):
        return packet
    return replace(packet, properties=replace(packet.properties, reason_string=None, user_properties=()))
