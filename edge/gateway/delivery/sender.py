"""Sends a persistent session's messages, with packet ids derived from their offsets."""

import asyncio
import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from enum import Enum, auto
from functools import partial

from msgspec import structs

from edge.gateway.connections.client_state import value_order_of
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.drop_log import count_dropped
from edge.gateway.connections.unsent import WRITE_BYTES
from edge.gateway.delivery.announcements import Announcements
from edge.gateway.delivery.copy_checks import CopyChecks
from edge.gateway.delivery.decoding import Decoder, decode
from edge.gateway.delivery.large_writes import Claim, LargeWrites
from edge.gateway.delivery.taken_ids import TakenIds
from edge.gateway.matching.history import DeliveryPath, SubscriptionHistory
from edge.gateway.matching.local import FindSubscriptions, Subscription
from edge.gateway.matching.overlaps import together
from edge.mqtt.errors import LocalProtocolError
from edge.mqtt.events import DeliveryOutcome
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.protocol import MAXIMUM_PACKET_ID
from sluicemq.contracts.integration_session import POSITION_PROPERTY, position
from sluicemq.contracts.persisted_record import MESSAGE_BYTES, Message, packet_id
from sluicemq.contracts.routed_record import Route
from sluicemq.contracts.session_event import by_offset
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import QOS
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_UNSUBSCRIBED = Subscription(2)
"""For a filter that the client has unsubscribed from since."""
_LEFT_GROUP = Subscription(1)
"""For a share group that the client has left. An announced message keeps QoS 2."""
_UNKNOWN = "-"  # placeholder topic when only PUBREL remains to be sent


class Earlier(Enum):
    """Whether an earlier connection has sent a message."""

    UNSENT = auto()
    POSSIBLY_SENT = auto()
    """It was queued before this connection, and a lost node has not told what it sent."""
    PROBABLY_SENT = auto()
    """The same, among the first window of the backlog. It gets DUP."""
    SENT = auto()
    """It gets DUP, and is resent even if the client has unsubscribed [MQTT-3.10.4-3]."""


_UNCERTAIN = (Earlier.POSSIBLY_SENT, Earlier.PROBABLY_SENT)
_WITH_DUP = (Earlier.PROBABLY_SENT, Earlier.SENT)


class Sender:
    """For one connection. Its feed calls it in offset order."""

    def __init__(
        self,
        connection: Connection,
        log_name: str,
        counters: Counters,
        find: FindSubscriptions,
        writes: LargeWrites,
        decoder: Decoder,
        copies: CopyChecks,
        announcements: Announcements,
    ) -> None:
        """Prepare to send.

        Args:
            connection: The client.
            log_name: The Kafka topic of the messages, for log lines.
            counters: The gateway's.
            find: Looks up the client's subscriptions that match a message.
            writes: The node's.
            decoder: The node's.
            copies: The connection's. Its feed sends a retained copy only once that is decided.
            announcements: The connection's.
        """
        self.connection = connection
        self.client_id = connection.client_id
        self._log_name = log_name
        self._counters = counters
        self._find = find
        self._writes = writes
        self._decoder = decoder
        self.announcements = announcements
        self._is_writing = False
        """Whether it has begun the message of its claim."""
        self._unwritten = 0
        self.copies = copies
        self.reserved: set[int] = set()
        """Packet ids from PUBREC until PUBCOMP is durable. Until then, another node would repeat the PUBREL, and so
        release a later message with the same id before resending it (I5)."""
        restored = by_offset(connection.handle.packet_ids if connection.handle else ())
        self.id_of = (lambda offset: restored.get(offset) or packet_id(offset)) if restored else packet_id
        """The packet id of the message at an offset."""
        if connection.handle is not None and connection.handle.clean_queue is not None:
            self.id_of = self._unused_id
        self.sends_positions = connection.handle is not None and connection.handle.is_integration
        self.is_waiting = False
        """Whether the next message needs one of the `reserved` ids."""
        self._acknowledged_offset = -1
        """The highest on this connection. Clients acknowledge in order, so an earlier one may be forgotten."""
        self._taken_ids: TakenIds | None = None
        self._uncertain_sent = 0
        self._may_be_open = False
        """Whether an earlier connection may have sent the latest message, at its own QoS."""
        self._loop = asyncio.get_running_loop()

    @property
    def window(self) -> int:
        """The most messages in flight."""
        return self.connection.core.limits.maximum_in_flight

    @property
    def has_room(self) -> bool:
        """Whether the window and the socket have room."""
        return self.connection.core.has_room and not self.connection.is_congested

    def can_write(self, claim: Claim | None) -> bool:
        """Whether the socket and the node have room for a message. If not, the feed is pumped when they have."""
        return not self.connection.is_congested and (
            claim is None or self._writes.acquire(self.connection, claim)
        )

    def release_written(self) -> None:
        """Release the last claim if the socket has taken its message. A feed calls it before it sends."""
        if self._is_writing and not self.connection.is_congested:
            self._is_writing = False
            self._writes.release(self.connection)

    def can_send(self, offset: int, message: Message | None = None) -> bool:
        """Whether the window has room, and there is a packet id for the message at this offset.

        Without the message, the answer is yes if there may be one.
        """
        if message is not None and message.is_shared and self.announcements.is_due(message):
            return False
        return self._is_free(offset) or self._may_take_another_id(offset, message)

    def can_release(self, offset: int) -> bool:
        """The same for a PUBREL, which needs its own id."""
        return self._is_free(offset) or self._may_take_another_id(offset, None, is_release=True)

    def _is_free(self, offset: int) -> bool:
        number = self.id_of(offset)
        self.is_waiting = number in self.reserved
        return not self.is_waiting and self.connection.core.can_deliver_as(number)

    def _may_take_another_id(self, offset: int, message: Message | None, *, is_release: bool = False) -> bool:
        core = self.connection.core
        if not core.has_room or (holder := core.session.outbound.get(self.id_of(offset))) is None:
            return False
        self._taken_ids = self._taken_ids or TakenIds(self.connection, self._counters)
        holder_offset = holder.message.tag
        return self._taken_ids.may_pass(
            holder,
            is_overtaken=isinstance(holder_offset, int) and holder_offset < self._acknowledged_offset,
            needs_own_id=is_release or (message is not None and self._may_be_qos_2(message)),
        )

    def _may_be_qos_2(self, message: Message) -> bool:
        if message.is_shared:
            return self.announcements.has(message)
        if (QOS, b"2") not in message.headers:
            return False
        matching = self._find(None if message.is_copy else message.topic, message.filter)
        has_changed = self.connection.history is not None or not matching
        return has_changed or any(subscription.qos == 2 for subscription in matching.values())

    def _free_id(self, offset: int) -> int:
        """The message's own id if that is free. Otherwise one that was used last, and so is needed last."""
        number = self.id_of(offset)
        while number in self.reserved or not self.connection.core.can_deliver_as(number):
            number = number - 1 or MAXIMUM_PACKET_ID
        return number

    def _unused_id(self, offset: int) -> int:
        """A clean session resends nothing, so any id will do. The core chooses those of its other messages."""
        number = packet_id(offset)
        while number in self.reserved or self.connection.core.session.outbound.get(number) is not None:
            number = number % MAXIMUM_PACKET_ID + 1
        return number

    def complete(self, offset: int, packet_id: int, pump: Callable[[], None]) -> Callable[[], None] | None:
        """Handle the end of a delivery; returns what to call when it is durable, or None if its id is already free."""
        if offset > self._acknowledged_offset:
            self._acknowledged_offset = offset
        return partial(self._free, packet_id, pump) if packet_id in self.reserved else None

    def release(self, offset: int) -> None:
        """Send PUBREL for a PUBREC of an earlier connection; check `can_release` first."""
        self.reserved.add(self.id_of(offset))
        self.connection.core.resume_release(self.id_of(offset), OutgoingMessage(_UNKNOWN, tag=offset))

    def reception(self, packet_id: int) -> Callable[[], None]:
        """Handle PUBREC; returns what to call when it is durable, which sends PUBREL (I5)."""
        self.reserved.add(packet_id)
        return partial(self._send_pubrel, packet_id)

    def abandonment(self, message: Message) -> Callable[[], None] | None:
        """Call it when `send` has dropped a message. Returns None unless its QoS 2 exchange may be open.

        Without a PUBREL, the client would ignore the next message with that packet id (I5). So log the message as
        received, and then call the result, as after `reception`.
        """
        if not (self._may_be_open and (QOS, b"2") in message.headers and self._is_free(message.offset)):
            return None
        number = self.id_of(message.offset)
        placeholder = OutgoingMessage(_UNKNOWN, tag=message.offset)
        self.connection.core.resume_release(number, placeholder, is_recorded=False)
        return self.reception(number)

    def _free(self, packet_id: int, pump: Callable[[], None]) -> None:
        self.reserved.discard(packet_id)
        if self.is_waiting:
            pump()

    def _send_pubrel(self, packet_id: int) -> None:
        self.connection.core.release_delivery(packet_id)
        self.connection.changed()

    def send(self, message: Message, earlier: Earlier) -> bool:
        """Send a message; check `can_send` and `can_write` first.

        Returns:
            False if it was dropped, after which the feed calls `abandonment`.
        """
        if message.memory_bytes > WRITE_BYTES:
            self._is_writing = True
            message = structs.replace(message, value=self._writes.share(self.connection, message.value))
        try:
            outcome = self._try_to_send(message, earlier)
        except (RecordError, LocalProtocolError) as error:  # the latter: it cannot be encoded
            self._counters.poison_records += 1
            source = f"{message.source_partition}:{message.source_offset}"
            log.warning(
                "Skipping record %s:%s: %s",
                self._log_name,
                message.offset,
                error,
                extra={"client": self.client_id, "topic": message.topic, "message_id": source},
            )
            outcome = None
        if (held := self.connection.held_messages) is not None:
            held.release()  # a value may wait for this message, and must precede the next
        self._unwritten += message.memory_bytes - MESSAGE_BYTES
        # Only a write shows whether the socket is full.
        if self._is_writing or self._unwritten >= WRITE_BYTES:
            self._unwritten = 0
            self.connection.write_output()
            self.release_written()
        if (tracer := self.connection.tracer) is not None and outcome is not None:
            tracer.sent(self.connection, message, outcome, earlier in _WITH_DUP)
        if outcome is DeliveryOutcome.SENT:
            self._counters.deliveries += 1
            return True
        if outcome is not None:
            count_dropped(self._counters, outcome, self.client_id)
        return False

    def _try_to_send(self, message: Message, earlier: Earlier) -> DeliveryOutcome | None:
        was_sent = earlier is Earlier.SENT
        self._may_be_open = earlier is not Earlier.UNSENT
        # Each filter has its own copy of a retained message [MQTT-3.8.4-4].
        matching = self._find(None if message.is_copy else message.topic, message.filter)
        if not matching and message.is_shared:
            # No other member of the group will get it.
            matching = {message.filter: _LEFT_GROUP}
        if not matching and not was_sent:
            self._counters.drop("dropped_unsubscribed", self.client_id)
            return None
        now = self._loop.time()
        is_broadcast = message.is_listed and not self.sends_positions
        record, outgoing = self._decoder.decode(message, now) if is_broadcast else decode(message, now)
        is_own = record.client_id == self.client_id
        if (history := self.connection.history) is not None:
            matching = _as_routed(history, message, matching, is_own, was_sent)
        found = _merged(matching, message, is_own)
        if found is None and not was_sent:
            if matching and not is_own:  # it has subscribed again
                self._counters.drop("dropped_unsubscribed", self.client_id)
            return None
        subscription, identifiers = found or (_UNSUBSCRIBED, ())
        qos = min(record.qos, subscription.qos) or (record.qos if was_sent else 0)
        if message.is_shared:
            # The dispatcher may have chosen this path before the member lowered its QoS to 0.
            qos = 2 if self.announcements.has(message) else 1
        elif not qos:
            self._may_be_open = False
            return None  # the basic downlink delivers it
        if qos == 2 and earlier in _UNCERTAIN and self._uncertain_sent < self.window:
            # Any number of lost PUBACKs can precede an open exchange. If it were dropped, the client would keep its
            # packet id and ignore the next message with that id.
            self._uncertain_sent += 1
            earlier = Earlier.PROBABLY_SENT
        dup = earlier in _WITH_DUP
        self._may_be_open = dup and qos == 2
        if message.is_copy:
            if self.copies.is_overtaken(message) and not was_sent:
                return None
        elif record.retain and not message.is_shared:
            self.copies.sent_value(message)
        if self.sends_positions:
            _add_position(outgoing, message)
        # Only a certain resend outlives its expiry. A lost node may have dropped this one, and sent newer ones since.
        is_expired_guess = earlier is Earlier.PROBABLY_SENT and outgoing.remaining(now) == 0
        number = self.id_of(message.offset) if self._taken_ids is None else self._free_id(message.offset)
        outcome = self.connection.core.deliver_as(
            number,
            outgoing,
            qos,
            # [MQTT-3.3.1-12], [MQTT-3.3.1-13]; a copy of a retained message has it always, [MQTT-3.3.1-8] of 3.1.1
            message.is_copy or (record.retain and subscription.retain_as_published),
            identifiers,
            dup=dup and not is_expired_guess,
            now=now,
        )
        if qos < record.qos:
            self.connection.has_lowered_qos_2 = True
        if record.retain and not (message.is_copy or message.is_shared):
            self._note_value(message)
        if not is_broadcast:
            outgoing.drop_content()  # the next connection would read it from the log
        return outcome

    def _note_value(self, message: Message) -> None:
        held = self.connection.held_messages
        value_order_of(self.connection).sent(
            message.topic,
            message.source_partition,
            message.source_offset,
            is_downlink_held=held is not None and held.has_messages,
        )


def _add_position(outgoing: OutgoingMessage, message: Message) -> None:
    value = position(message.source_partition, message.source_offset, message.queued_at_ms, message.offset)
    pairs = *outgoing.properties.user_properties, (POSITION_PROPERTY, value)
    outgoing.properties = outgoing.properties.changed(user_properties=pairs)


def _as_routed(
    history: SubscriptionHistory,
    message: Message,
    current: Mapping[str, Subscription],
    is_own: bool,
    was_sent: bool,
) -> Mapping[str, Subscription]:
    """A replacement must neither drop nor alter the queued messages [MQTT-3.8.4-4]."""
    # The ids of retained copies and shared messages do not show whether they precede a change. A copy's record
    # already has at most the QoS of its SUBSCRIBE.
    if message.is_copy:
        earlier = history.highest_qos(message.filter)
        return {
            filter: replace(subscription, qos=max(subscription.qos, earlier))
            for filter, subscription in current.items()
        }
    if message.is_shared:
        return current
    route = Route(message.source_partition, message.source_offset, message.topic, message.filter)
    return history.applicable(
        route, message.headers, current, is_own=is_own, path=DeliveryPath.LOG, was_sent=was_sent
    )


def _merged(
    matching: Mapping[str, Subscription], message: Message, is_own: bool
) -> tuple[Subscription, tuple[int, ...]] | None:
    """`together`, which takes several times as long when there is nothing to merge or exclude."""
    if len(matching) == 1 and not is_own:
        [subscription] = matching.values()
        if not subscription.is_newer_than(message.source_partition, message.source_offset):
            return subscription, () if subscription.subscription_id is None else (
                subscription.subscription_id,
            )
    return together(matching.values(), message.source_partition, message.source_offset, is_own=is_own)
