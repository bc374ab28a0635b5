"""Holds a connection's messages until they are finished, and only then acknowledges them (I20)."""

import asyncio
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from edge.integrations.connection import Connection
from edge.mqtt.packets import Publish
from edge.mqtt.properties import NO_PROPERTIES, Properties
from sluicemq.contracts.dead_letter import RESENT_SOURCE, Document, split_origin
from sluicemq.contracts.integration_session import (
    CONNACK_PROPERTY,
    IN_FLIGHT_BYTES,
    KEEP_CODE,
    POSITION_PROPERTY,
    queue_offset,
)
from sluicemq.telemetry.integrations import IntegrationStats

WINDOW = 1_000
"""The Receive Maximum, unless the messages are large."""
MAX_HELD_BYTES = 16 << 20
"""The bytes of QoS 1. QoS 0 has half as much."""
_MESSAGE_BYTES, _PROPERTY_BYTES = 600, 200  # of Python objects
_IDLE_SECONDS = 1.0
_RESENT = f"{RESENT_SOURCE}:"


@dataclass(slots=True, eq=False)
class Message:
    """A received message. Call `finish` exactly once."""

    packet: Publish
    position: str | None
    """The value of `POSITION_PROPERTY`, which is removed from the packet; None at QoS 0 and from a remote broker."""
    expires_at: float | None
    """By `time.monotonic`."""
    size: int
    receiver: Receiver
    is_inbound: bool
    """Whether it is from a remote broker."""
    id_and_time: tuple[str, int] | None = None
    letter: Document | None = None
    """If it is resent: its dead letter, without the content."""
    is_finished: bool = False
    is_kept: bool = False
    """Whether the broker was told to send it again on the next connection."""
    repeat: Message | None = None
    """The same message on a later connection, which is finished with it."""

    def finish(self) -> None:
        """Release it, because the other system or the dead-letter topic has it, or it is not to be forwarded."""
        message: Message | None = self
        while message is not None:
            message.is_finished = True
            message.receiver.release(message)
            message = message.repeat


class Receiver:
    """For one connection.

    MQTT limits only the number of unacknowledged messages. If they exceed `MAX_HELD_BYTES`, all further ones are left
    with the broker, which sends them again on the next connection, with a smaller window. Once messages are small
    again, the window is restored in the same way.
    """

    def __init__(
        self,
        forward: Callable[[Message], None],
        stats: IntegrationStats,
        *,
        is_local: bool,
        window: int = WINDOW,
    ) -> None:
        self._forward = forward
        self._stats = stats
        self._is_local = is_local
        self._connection: Connection
        self._held: deque[Message] = deque()
        self._count = self._held_bytes = self._qos_0_bytes = 0
        self._is_ending = False
        self._is_narrow = window < WINDOW
        self._small_in_a_row = 0
        self.window = window
        """The Receive Maximum for its connection."""
        self._kept_topics: set[str] | None = None
        self.skipped = 0
        """The messages that `look_ahead` has passed over."""
        self._earlier: dict[int, Message] = {}
        """By packet id, what earlier connections have left unacknowledged."""
        self._position: str | None = None
        self._emptied_at = 0.0
        self.next_window = WINDOW
        """The Receive Maximum for the next connection."""
        self.is_empty = asyncio.Event()
        self.is_empty.set()

    @property
    def held(self) -> int:
        """The number of unacknowledged messages."""
        return len(self._held)

    @property
    def held_bytes(self) -> int:
        """The bytes of all messages that it has not released."""
        return self._held_bytes + self._qos_0_bytes

    @property
    def is_looking_ahead(self) -> bool:
        """Whether `look_ahead` has taken effect."""
        return self._kept_topics is not None

    @property
    def offset(self) -> int | None:
        """About where it is in its Kafka topic; None if nothing waits. Any thread may ask."""
        is_busy = self._held or time.monotonic() - self._emptied_at < _IDLE_SECONDS
        return queue_offset(position) if is_busy and (position := self._position) else None

    async def caught_up(self) -> None:
        """Return when the broker has no backlog, which would refill the window at once."""
        while True:
            await self.is_empty.wait()
            count = self._count
            await asyncio.sleep(_IDLE_SECONDS)
            if self._count - count < WINDOW / 10 and self.is_empty.is_set():
                return

    def successor(self) -> Receiver:
        """For the next connection, while this one's messages are still forwarded. It recognizes their repeats."""
        successor = Receiver(self._forward, self._stats, is_local=self._is_local, window=self.next_window)
        unfinished = (received for received in self._earlier.values() if not received.is_finished)
        successor._earlier = {received.packet.packet_id: received for received in (*unfinished, *self._held)}
        return successor

    def look_ahead(self) -> None:
        """If the window is full, receive the messages of other topics that wait behind it.

        Those of the unfinished topics stay in the session. As soon as any message is finished, it closes the
        connection, so that the next one begins with them.
        """
        if not self._held or self._is_ending or self._kept_topics is not None:
            return
        connection = self._connection
        given = connection.accepted.result().properties
        window = min(self.window, given.receive_maximum or WINDOW)
        is_full = len(self._held) >= window or self._held_bytes >= 0.9 * IN_FLIGHT_BYTES
        if is_full and CONNACK_PROPERTY in given.user_properties:
            self._kept_topics = {received.packet.topic for received in self._held if not received.is_finished}
            self._held_bytes = 0
            for received in self._held:
                received.is_kept = not received.is_finished
                connection.core.confirm_publish(
                    received.packet.packet_id, KEEP_CODE if received.is_kept else 0
                )
            connection.flush_soon()

    def receive(self, connection: Connection, packet: Publish) -> None:
        """Forward a message if there is room for it."""
        self._connection = connection
        message = self._message(packet)
        if self._kept_topics is not None and packet.qos and packet.topic in self._kept_topics:
            connection.core.confirm_publish(packet.packet_id, KEEP_CODE)
            self.skipped += 1
            return
        if packet.qos:
            if not self._hold(message):
                return
        elif self._qos_0_bytes < MAX_HELD_BYTES / 2:
            self._qos_0_bytes += message.size
        else:
            self._stats.dropped += 1
            return
        self._count += 1
        self.is_empty.clear()
        first = self._earlier.pop(packet.packet_id, None) if self._earlier and packet.dup else None
        if first is None or (first.packet.topic, first.packet.payload) != (packet.topic, packet.payload):
            self._forward(message)
        elif first.is_finished:
            message.finish()
        else:
            first.repeat = message

    def release(self, message: Message) -> None:
        """Acknowledge what is finished, in the order of arrival [MQTT-4.6.0-2]."""
        held = self._held
        connection = self._connection
        if not message.packet.qos:
            self._qos_0_bytes -= message.size
        if self._kept_topics is not None:
            if message.packet.qos and not message.is_kept:
                connection.core.confirm_publish(message.packet.packet_id)
            if message.packet.qos:
                connection.close()
            return
        while held and held[0].is_finished:
            first = held.popleft()
            self._held_bytes -= first.size
            connection.core.confirm_publish(first.packet.packet_id)
            connection.flush_soon()
        if held:
            self._position = held[0].position
            return
        if message.packet.qos:
            self._emptied_at = time.monotonic()
        if not self._qos_0_bytes:
            self.is_empty.set()
        if self._is_ending:
            connection.close()

    def _hold(self, message: Message) -> bool:
        if self._is_ending:
            return False
        if self._held_bytes >= MAX_HELD_BYTES:
            self._is_ending = True
            self.next_window = min(WINDOW, 1 + len(self._held) // 2)
            return False
        if not self._held:
            self._position = message.position
        self._held.append(message)
        self._held_bytes += message.size
        if self._is_narrow:
            self._small_in_a_row = self._small_in_a_row + 1 if message.size < MAX_HELD_BYTES / WINDOW else 0
            self._is_ending = self._small_in_a_row == WINDOW
        return True

    def _message(self, packet: Publish) -> Message:
        properties = packet.properties
        position = None
        expires_at = None
        pairs = properties.user_properties
        if self._is_local and packet.qos and pairs and pairs[-1][0] == POSITION_PROPERTY:
            position = pairs[-1][1]
            properties = packet.properties = properties.changed(user_properties=pairs[:-1])
        size = _MESSAGE_BYTES + len(packet.topic) + len(packet.payload)
        if properties is not NO_PROPERTIES:
            size += _size(properties)
            if properties.message_expiry_interval is not None:
                expires_at = time.monotonic() + properties.message_expiry_interval
        message = Message(packet, position, expires_at, size, self, not self._is_local)
        if position is not None and position.startswith(_RESENT):
            _restore(message)
        return message


def _restore(message: Message) -> None:
    """Turn a resent dead letter into the message that it was."""
    packet = message.packet
    origin, own = split_origin(packet.properties.user_properties)
    packet.topic = origin.topic
    packet.retain = origin.retain
    packet.properties = packet.properties.changed(user_properties=own)
    message.id_and_time = (origin.id, origin.time)
    message.letter = origin


def _size(properties: Properties) -> int:
    values = properties.content_type, properties.response_topic, properties.correlation_data
    pairs = (_PROPERTY_BYTES + len(name) + len(value) for name, value in properties.user_properties)
    return sum(len(value) for value in values if value) + sum(pairs)
