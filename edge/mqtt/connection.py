"""The publish flows in both directions, shared by the server and the client.

Outbound messages pass through an in-flight window with a bounded queue. Inbound QoS 1 and 2 messages are acknowledged
once the application confirms them. ``wire`` explains how to drive a connection.
"""

from collections.abc import Callable

from edge.mqtt.errors import LocalProtocolError, RemoteProtocolError, violation
from edge.mqtt.events import (
    DeliveryCompleted,
    DeliveryDropped,
    DeliveryOutcome,
    DeliveryReceived,
    PublishReceived,
    ReleaseReceived,
)
from edge.mqtt.inflight import Delivery, Gate, Inbound, Session
from edge.mqtt.message import MOUNTED_FLAG, SHARED_BYTES, V5_FLAG, OutgoingMessage, Parts, SharedTail
from edge.mqtt.packets import PubAck, PubComp, Publish, PubRec, PubRel
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import FAILURE, ReasonCode
from edge.mqtt.states import State
from edge.mqtt.topic_aliases import SentAliases
from edge.mqtt.wire import Wire, explained
from sluicemq.formats.mount_points import MountPoint

_PUBACK_HEAD = b"\x40\x02"
_PUBREC_HEAD = b"\x50\x02"
_PUBREL_HEAD = b"\x62\x02"
_PUBCOMP_HEAD = b"\x70\x02"
"""With a packet identifier, each is a whole packet that reports success, in every version."""

# Cached to avoid enum lookups for each message.
_CONNECTED = State.CONNECTED
_SENT = DeliveryOutcome.SENT
_QOS_1_RECEIVED = Inbound.QOS_1_RECEIVED
_QOS_2_RECEIVED = Inbound.QOS_2_RECEIVED
_QOS_2_CONFIRMED = Inbound.QOS_2_CONFIRMED


class Connection(Wire):
    """The base of ``ServerConnection`` and ``ClientConnection``.

    Args:
        session: The in-flight state, new or resumed.
        maximum_packet_size: The largest packet in bytes that we accept.
        version: The version, as far as it is known.
        state: The state to start in.
    """

    __slots__ = (
        "_alias_maximum", "_aliases", "_inbound", "_is_persistent", "_outbound", "_receive_maximum", "_sent_aliases",
        "_session", "is_answering", "last_in_at", "last_out_at", "may_receive", "messages_in", "messages_out",
        "mount",
    )  # fmt: skip

    def __init__(
        self, session: Session, maximum_packet_size: int, version: ProtocolVersion, state: State
    ) -> None:
        super().__init__(maximum_packet_size, version, state)
        self._receive_maximum = 0
        self._alias_maximum = 0
        self._aliases: dict[int, str] | None = None
        self._sent_aliases: SentAliases | None = None
        self._is_persistent = False
        self.is_answering = False
        """Whether the connection has ended, but its transport stays open for the answers to accepted publishes."""
        self.may_receive: Callable[[str], bool] | None = None
        """If set, a message is delivered only if this allows its topic, as the peer would see that."""
        self.mount: MountPoint | None = None
        """Set by ``mount_at``."""
        self.messages_in = self.messages_out = 0
        """The PUBLISH packets that it has read, and written."""
        self.last_in_at = self.last_out_at = 0.0
        """When the last one was read, and when the last one was offered."""
        self._use_session(session)

    def _use_session(self, session: Session) -> None:
        self._session = session
        self._inbound = session.inbound
        self._outbound = session.outbound

    @property
    def session(self) -> Session:
        """The in-flight state, for the session's next connection."""
        return self._session

    @property
    def in_flight(self) -> int:
        """How many deliveries wait for the peer's acknowledgement."""
        return self._outbound.in_flight

    @property
    def queued(self) -> int:
        """The number of messages queued for the in-flight window."""
        return self._outbound.queued

    @property
    def has_room(self) -> bool:
        """Whether a QoS 1 or 2 message would be sent immediately."""
        outbound = self._outbound
        return self.state is _CONNECTED and not outbound.queued and outbound.has_room

    @property
    def sends_aliases(self) -> bool:
        """Whether messages to the peer may have topic aliases."""
        return self._sent_aliases is not None

    def mount_at(self, mount: MountPoint) -> None:
        """After the CONNECT: deliver only this tenant's messages, under the tenant's own topics."""
        self.mount = mount
        self._frame_flags |= MOUNTED_FLAG

    def pace(self, gate: Gate) -> None:
        """Throttle QoS 1 and 2 deliveries with a gate, in addition to the window.

        Call it once the connection is open, and call ``continue_deliveries`` whenever the gate reopens.
        """
        self._outbound.pace(gate)

    def continue_deliveries(self) -> None:
        """Send queued messages if the gate is open. Then drain as after ``receive_data``."""
        if self.state is _CONNECTED:
            self._fill_window()

    @property
    def unfinished(self) -> int:
        """The number of incomplete inbound flows, for back-pressure."""
        return len(self._inbound)

    # Messages from us -------------------------------------------------------------------------------------------------

    def deliver(
        self,
        outgoing: OutgoingMessage,
        qos: int,
        retain: bool = False,
        subscription_ids: tuple[int, ...] = (),
        now: float | None = None,
    ) -> DeliveryOutcome:
        """Send a message, or queue it if the in-flight window is full.

        Args:
            outgoing: The message; the same object for all its receivers.
            qos: The QoS of this delivery.
            retain: The RETAIN flag of this delivery.
            subscription_ids: The receiver's subscription identifiers (MQTT 5.0; ignored in 3.x).
            now: The current time, for message expiry. Defaults to the last time passed in.

        Returns:
            The outcome. A sent or queued QoS 1 or 2 message ends with ``DeliveryCompleted`` or
            ``DeliveryDropped``, or continues on the session's next connection.
        """
        if self.state is not _CONNECTED:
            return DeliveryOutcome.DROPPED_CLOSED
        if (self.may_receive or self.mount) and not self._admit(outgoing):
            return DeliveryOutcome.DROPPED_DENIED
        flags = self._frame_flags | qos << 1 | retain
        if not flags & V5_FLAG:
            subscription_ids = ()
        remaining = None
        if outgoing.expires_at is not None:
            if now is not None:
                self._now = now
            remaining = outgoing.remaining(self._now)
            if remaining == 0:
                return DeliveryOutcome.DROPPED_EXPIRED  # [MQTT-3.3.2-5]
        if qos == 0 and outgoing.size < SHARED_BYTES:
            frame = outgoing.frames.get(flags) if remaining is None and not subscription_ids else None
            if frame is None:
                frame = outgoing.frame(flags, subscription_ids, remaining)
            if len(frame) > self._peer_maximum:
                return DeliveryOutcome.DROPPED_TOO_LARGE  # [MQTT-3.1.2-24]
            if self._sent_aliases is not None:
                frame = self._aliased_frame(outgoing, flags, subscription_ids, remaining, frame)
            self._output.append(frame)
            self.messages_out += 1
            self.last_out_at = now or self._now
            return _SENT
        head, tail = outgoing.shared_parts(flags, subscription_ids, remaining)
        if len(head) + len(tail) + (2 if qos else 0) > self._peer_maximum:
            return DeliveryOutcome.DROPPED_TOO_LARGE  # [MQTT-3.1.2-24]
        delivery = Delivery(outgoing, qos, retain, subscription_ids, now or self._now)
        if not qos or self._outbound.begin(delivery):
            self._write_delivery(delivery, head, tail)
            return _SENT
        if self._outbound.enqueue(delivery):
            return DeliveryOutcome.QUEUED
        if self._make_room():
            return self.deliver(outgoing, qos, retain, subscription_ids, now)
        for expired in self._outbound.drop_expired(self._now if now is None else now):  # [MQTT-3.3.2-5]
            self._events.append(DeliveryDropped(expired.message, DeliveryOutcome.DROPPED_EXPIRED))
        is_queued = self._outbound.enqueue(delivery)
        return DeliveryOutcome.QUEUED if is_queued else DeliveryOutcome.DROPPED_QUEUE_FULL

    def _make_room(self) -> bool:
        """The queue is full. Returns whether it is worth another try."""
        return False

    def withholds(self, topic: str) -> bool:
        """Whether a message on this topic would be dropped as denied."""
        own_topic = topic if self.mount is None else self.mount.own_topic(topic)
        if own_topic is None:
            return True
        return self.may_receive is not None and not self.may_receive(own_topic)

    def _admit(self, outgoing: OutgoingMessage) -> bool:
        """Prepare a message for a restricted peer; False if it is withheld."""
        if self.withholds(outgoing.topic):
            return False
        if self.mount is not None:
            outgoing.strip(self.mount)
        return True

    def can_deliver_as(self, packet_id: int) -> bool:
        """Whether ``deliver_as`` may be called with this packet identifier now."""
        return self.state is _CONNECTED and self._outbound.can_begin_as(packet_id)

    def deliver_as(
        self,
        packet_id: int,
        outgoing: OutgoingMessage,
        qos: int,
        retain: bool = False,
        subscription_ids: tuple[int, ...] = (),
        *,
        dup: bool = False,
        now: float | None = None,
    ) -> DeliveryOutcome:
        """Send a message that the application persists, with a packet identifier that it chooses.

        It is never queued, so check ``can_deliver_as`` first. At QoS 2, PUBREC emits ``DeliveryReceived``, and
        PUBREL waits for ``release_delivery``, so that the application can resume the flow on another connection.

        Args:
            packet_id: From 1 to 65,535.
            outgoing: The message.
            qos: 1 or 2.
            retain: The RETAIN flag.
            subscription_ids: The receiver's subscription identifiers.
            dup: Whether it may have been sent before. If so, it is sent even if expired [MQTT-4.4.0-1].
            now: The current time. Defaults to the last time passed in.

        Raises:
            LocalProtocolError: ``can_deliver_as`` is false.
        """
        if not self.can_deliver_as(packet_id):
            raise LocalProtocolError(f"packet identifier {packet_id} cannot be used now")
        if (self.may_receive or self.mount) and not self._admit(outgoing):
            return DeliveryOutcome.DROPPED_DENIED
        if now is not None:
            self._now = now
        remaining = outgoing.remaining(self._now)
        if remaining == 0 and not dup:
            return DeliveryOutcome.DROPPED_EXPIRED  # [MQTT-3.3.2-5]
        delivery = Delivery(outgoing, qos, retain, subscription_ids, self._now, is_logged=True)
        head, tail = self._parts_of(delivery, remaining)
        if len(head) + len(tail) + 2 > self._peer_maximum:
            return DeliveryOutcome.DROPPED_TOO_LARGE  # [MQTT-3.1.2-25]
        self._outbound.begin_as(delivery, packet_id)
        self._write_delivery(delivery, head, tail, dup=dup)
        return _SENT

    def resume_release(self, packet_id: int, outgoing: OutgoingMessage, *, is_recorded: bool = True) -> None:
        """Resend PUBREL for a QoS 2 delivery that got its PUBREC on an earlier connection.

        Unless the application has recorded that, PUBREL waits for ``release_delivery``.

        Raises:
            LocalProtocolError: ``can_deliver_as`` is false.
        """
        if not self.can_deliver_as(packet_id):
            raise LocalProtocolError(f"packet identifier {packet_id} cannot be used now")
        delivery = Delivery(
            outgoing, 2, offered_at=self._now, is_logged=True, is_received=True, is_released=is_recorded
        )
        self._outbound.begin_as(delivery, packet_id)
        if is_recorded:
            self._send(PubRel(packet_id))

    def release_delivery(self, packet_id: int) -> None:
        """Send PUBREL once the application has recorded the PUBREC. Does nothing on a closed connection."""
        delivery = self._outbound.get(packet_id)
        if self.state is _CONNECTED and delivery is not None and not delivery.is_released:
            delivery.is_released = True
            self._output.append(_PUBREL_HEAD + packet_id.to_bytes(2, "big"))

    def _write_delivery(
        self, delivery: Delivery, head: bytes, tail: bytes | SharedTail, *, dup: bool = False
    ) -> None:
        """Write an encoded delivery with its packet identifier, re-encoding it if a topic alias applies."""
        self.messages_out += 1
        self.last_out_at = delivery.offered_at
        if self._sent_aliases is not None:
            message = delivery.message
            flags = self._frame_flags | delivery.qos << 1 | delivery.retain
            aliased = self._sent_aliases.shared_parts(
                message,
                flags,
                delivery.subscription_ids,
                message.remaining(self._now),
                self._peer_maximum,
            )
            if aliased is not None:
                head, tail = aliased
        if dup:
            head = bytes((head[0] | 8,)) + head[1:]
        packet_id = delivery.packet_id.to_bytes(2, "big") if delivery.qos else b""
        if isinstance(tail, SharedTail):
            self._output += filter(None, (head, packet_id + tail.own, *tail.chunks))
        else:
            self._output.append(b"".join((head, packet_id, tail)))

    def _aliased_frame(
        self,
        outgoing: OutgoingMessage,
        flags: int,
        subscription_ids: tuple[int, ...],
        remaining: int | None,
        frame: bytes,
    ) -> bytes:
        """The QoS 0 packet with a topic alias if one applies, otherwise ``frame``."""
        assert self._sent_aliases is not None  # noqa: S101 - the caller checks
        parts = self._sent_aliases.parts(outgoing, flags, subscription_ids, remaining, self._peer_maximum)
        return frame if parts is None else b"".join(parts)

    def _fill_window(self) -> None:
        """Fill the in-flight window: retransmissions first, then queued messages."""
        outbound = self._outbound
        while (delivery := outbound.next_resend()) is not None:
            self._send_again(delivery)
        while (delivery := outbound.next_queued()) is not None:
            self._send_queued(delivery)

    def _send_again(self, delivery: Delivery) -> None:
        """Resend with the same packet identifier and DUP, even if expired [MQTT-4.4.0-1], [MQTT-3.3.1-1]."""
        if delivery.is_released:
            self._send(PubRel(delivery.packet_id))
            return
        head, tail = self._parts_of(delivery, delivery.message.remaining(self._now))
        if len(head) + len(tail) + 2 > self._peer_maximum:
            self._outbound.complete(delivery)  # [MQTT-3.1.2-25]
            self._events.append(DeliveryDropped(delivery.message, DeliveryOutcome.DROPPED_TOO_LARGE))
            return
        self._write_delivery(delivery, head, tail, dup=True)

    def _send_queued(self, delivery: Delivery) -> None:
        message = delivery.message
        if self.may_receive and self.withholds(message.topic):  # its rules have changed while this waited
            self._events.append(DeliveryDropped(message, DeliveryOutcome.DROPPED_DENIED))
            return
        remaining = message.remaining(self._now)
        if remaining == 0:
            self._events.append(DeliveryDropped(message, DeliveryOutcome.DROPPED_EXPIRED))  # [MQTT-3.3.2-5]
            return
        head, tail = self._parts_of(delivery, remaining)
        if len(head) + len(tail) + 2 > self._peer_maximum:  # The session's next connection may allow less.
            self._events.append(DeliveryDropped(message, DeliveryOutcome.DROPPED_TOO_LARGE))
            return
        self._outbound.begin(delivery)
        self._write_delivery(delivery, head, tail)

    def _parts_of(self, delivery: Delivery, remaining: int | None) -> Parts:
        flags = self._frame_flags | delivery.qos << 1 | delivery.retain
        ids = delivery.subscription_ids if flags & V5_FLAG else ()
        return delivery.message.shared_parts(flags, ids, remaining)

    # Acknowledgements of them -----------------------------------------------------------------------------------------

    def _on_puback(self, packet: PubAck) -> None:
        delivery = self._outbound.get(packet.packet_id)
        if delivery is None:
            return  # A harmless leftover from a discarded session.
        if delivery.qos != 1:
            raise violation(f"PUBACK {packet.packet_id} acknowledges a QoS 2 message")  # [MQTT-4.3.3-3]
        self._complete(delivery, packet.reason_code)

    def _on_pubrec(self, packet: PubRec) -> None:
        packet_id = packet.packet_id
        delivery = self._outbound.get(packet_id)
        if delivery is None:
            # MQTT 3.x has no "not found" code; a plain PUBREL frees the peer's state.
            if packet.reason_code < FAILURE:
                self._send(PubRel(packet_id, self._not_found()))
            return
        if delivery.qos != 2:
            raise violation(f"PUBREC {packet_id} acknowledges a QoS 1 message")
        if packet.reason_code >= FAILURE:
            self._complete(delivery, packet.reason_code)  # [MQTT-4.3.3-4]: no PUBREL
            return
        if delivery.is_logged and not delivery.is_released:
            if not delivery.is_received:
                delivery.is_received = True
                self._events.append(DeliveryReceived(packet_id, delivery.message))
            return
        delivery.is_released = True
        self._send(PubRel(packet_id))

    def _on_pubcomp(self, packet: PubComp) -> None:
        delivery = self._outbound.get(packet.packet_id)
        if delivery is None:
            return
        if not delivery.is_released:
            raise violation(f"PUBCOMP {packet.packet_id} arrived before its PUBREL")
        self._complete(delivery, packet.reason_code)

    def _complete(self, delivery: Delivery, reason_code: int) -> None:
        outbound = self._outbound
        outbound.complete(delivery)
        self._events.append(DeliveryCompleted(delivery.packet_id, delivery.message, reason_code))
        if outbound.has_unsent:
            self._fill_window()

    def _not_found(self) -> int:
        is_v5 = self._version is ProtocolVersion.V5
        return ReasonCode.PACKET_IDENTIFIER_NOT_FOUND if is_v5 else ReasonCode.SUCCESS

    # Messages from the peer -------------------------------------------------------------------------------------------

    def _on_publish(self, packet: Publish) -> None:
        self.messages_in += 1
        self.last_in_at = self._now
        if packet.properties is not NO_PROPERTIES:
            self._take_publish_properties(packet, packet.properties)
        if packet.qos and not self._begin_inbound(packet):
            return
        self._events.append(PublishReceived(packet))

    def _take_publish_properties(self, packet: Publish, properties: Properties) -> None:
        """Resolve or register a topic alias. Aliases last for one connection [MQTT-3.3.2-7]."""
        alias = properties.topic_alias
        if alias is None:
            return
        if alias > self._alias_maximum:  # [MQTT-3.3.2-9]
            raise RemoteProtocolError(
                ReasonCode.TOPIC_ALIAS_INVALID,
                f"topic alias {alias} is above the maximum of {self._alias_maximum}",
            )
        if self._aliases is None:
            self._aliases = {}
        if packet.topic:
            self._aliases[alias] = packet.topic
            return
        topic = self._aliases.get(alias)
        if topic is None:
            raise violation(f"topic alias {alias} is not defined")
        packet.topic = topic

    def _begin_inbound(self, packet: Publish) -> bool:
        """Begin a QoS 1 or 2 flow; False for a retransmission of one in progress."""
        inbound = self._inbound
        known = inbound.get(packet.packet_id)
        if known is None:
            maximum = self._receive_maximum
            if maximum and inbound.outstanding >= maximum:  # [MQTT-3.3.4-7]
                raise RemoteProtocolError(
                    ReasonCode.RECEIVE_MAXIMUM_EXCEEDED,
                    f"more than {maximum} publishes are unacknowledged",
                )
            inbound.put(packet.packet_id, _QOS_1_RECEIVED if packet.qos == 1 else _QOS_2_RECEIVED)
            return True
        self._on_repeated_publish(packet, known)
        return False

    def _on_repeated_publish(self, packet: Publish, known: Inbound) -> None:
        if (known is _QOS_1_RECEIVED) != (packet.qos == 1) or (packet.qos == 1 and not packet.dup):
            raise violation(f"packet identifier {packet.packet_id} is in use")  # [MQTT-2.2.1-3]
        self._inbound.repeat(packet.packet_id)
        if known is _QOS_2_CONFIRMED or known is Inbound.QOS_2_RELEASED:
            self._send(PubRec(packet.packet_id))  # [MQTT-4.3.3-10]

    def confirm_publish(
        self,
        packet_id: int,
        reason: int = ReasonCode.SUCCESS,
        reason_string: str | None = None,
    ) -> None:
        """Send PUBACK or PUBREC for a durable or rejected message. Then drain ``data_to_send``.

        On a closed connection this only marks a QoS 2 message as received, for the session's next connection. A QoS 1
        message from an earlier connection is acknowledged when the peer resends it. MQTT 3.x has no negative
        acknowledgement, so a failure closes the connection.

        Raises:
            LocalProtocolError: No message with this packet identifier awaits confirmation.
        """
        inbound = self._inbound
        known = inbound.get(packet_id)
        if known is not _QOS_1_RECEIVED and known is not _QOS_2_RECEIVED:
            raise LocalProtocolError(f"packet identifier {packet_id} is not awaiting confirmation")
        if reason >= FAILURE and not self._frame_flags & V5_FLAG:
            inbound.finish(packet_id)
            self._end(reason, will_wanted=True)
            return
        on_this_connection = True
        if known is _QOS_1_RECEIVED or reason >= FAILURE:
            # [MQTT-4.3.3-9]: a rejected QoS 2 message frees its identifier
            on_this_connection = inbound.finish(packet_id)
        else:
            inbound.put(packet_id, _QOS_2_CONFIRMED)
        # A PUBACK for an earlier connection's message could cross its retransmission, which we would count as new
        # while the peer no longer counts it. Acknowledge the retransmission instead [MQTT-4.4.0-1].
        if known is _QOS_1_RECEIVED and not on_this_connection:
            return
        if self.state is not _CONNECTED and not self.is_answering:
            return
        if reason or reason_string is not None or self._peer_maximum < 4:
            answer = PubAck if known is _QOS_1_RECEIVED else PubRec
            self._send(answer(packet_id, reason, explained(reason_string)))
            return
        head = _PUBACK_HEAD if known is _QOS_1_RECEIVED else _PUBREC_HEAD
        self._output.append(head + packet_id.to_bytes(2, "big"))

    def _on_pubrel(self, packet: PubRel) -> None:
        packet_id = packet.packet_id
        known = self._inbound.get(packet_id)
        if known is _QOS_2_RECEIVED:
            raise violation(f"PUBREL {packet_id} arrived before its PUBREC")
        if known is _QOS_2_CONFIRMED and self._is_persistent:
            self._inbound.put(packet_id, Inbound.QOS_2_RELEASED)
            self._events.append(ReleaseReceived(packet_id))
        elif known is _QOS_2_CONFIRMED:
            self._inbound.finish(packet_id)
            self._send(PubComp(packet_id))  # [MQTT-4.3.3-11]
        elif known is None:
            self._send(PubComp(packet_id, self._not_found()))

    def confirm_release(self, packet_id: int) -> None:
        """Free the packet identifier and send PUBCOMP, once the application has recorded ``ReleaseReceived``.

        Raises:
            LocalProtocolError: No PUBREL with this packet identifier waits for it.
        """
        if self._inbound.get(packet_id) is not Inbound.QOS_2_RELEASED:
            raise LocalProtocolError(f"packet identifier {packet_id} is not awaiting release")
        self._inbound.finish(packet_id)
        if self.state is _CONNECTED:
            self._output.append(_PUBCOMP_HEAD + packet_id.to_bytes(2, "big"))
