"""An integration's connection to its persistent session, through which it also publishes dead letters."""

from collections.abc import Callable

import msgspec

from edge.integrations.connection import Connection
from edge.integrations.documents import document_of
from edge.integrations.errors import IntegrationError
from edge.integrations.policy import RefusalPolicy
from edge.integrations.receiver import WINDOW, Message, Receiver
from edge.integrations.sender import EXPIRED, Publication, Sender
from edge.mqtt.packets import Publish
from edge.mqtt.properties import Properties
from edge.mqtt.wire import UNLIMITED_PACKET_SIZE
from sluicemq.contracts.dead_letter import DEAD_LETTER_PROPERTY, INBOUND, OUTBOUND
from sluicemq.telemetry.integrations import TOPIC, IntegrationStats

_HEADER_BYTES = 128  # of a dead letter's packet, besides its topic


class Session:
    """What is unfinished when its connection ends is forgotten: its broker sends it again."""

    def __init__(
        self,
        forward: Callable[[Message], None],
        stats: IntegrationStats,
        dead_letter_topic: str,
        policy: RefusalPolicy,
        window: int = WINDOW,
    ) -> None:
        self._stats = stats
        self._dead_letter_topic = dead_letter_topic
        self.connection: Connection
        self.receiver = Receiver(forward, stats, is_local=True, window=window)
        self.sender = Sender(policy)

    def receive(self, connection: Connection, packet: Publish) -> None:
        """Take a message, which can arrive together with the CONNACK, and so before `attach`."""
        self.connection = connection
        self.receiver.receive(connection, packet)

    def attach(self, connection: Connection) -> None:
        """Begin to publish."""
        self.connection = connection
        self.sender.attach(connection)

    def settle(self, message: Message, rejection: str | None) -> None:
        """Finish a message that the other system has, or divert one that it will never accept."""
        if rejection is None:
            self._stats.forwarded += 1
            message.finish()
        elif message.is_kept:
            message.finish()  # it returns, and is settled then
        elif rejection is EXPIRED or DEAD_LETTER_PROPERTY in dict(message.packet.properties.user_properties):
            self.drop(message)  # two integrations would otherwise pass a dead letter back and forth
        else:
            self._stats.refused(TOPIC, message.packet.topic, rejection)
            self._divert(message, rejection)

    def drop(self, message: Message) -> None:
        """Finish a message without forwarding it."""
        self._stats.dropped += 1
        message.finish()

    def _divert(self, message: Message, reason: str) -> None:
        document = document_of(message)
        topic = self._dead_letter_topic
        document.error = reason
        document.direction = INBOUND if message.is_inbound else OUTBOUND
        letter = msgspec.json.encode(document)
        limit = self.connection.accepted.result().properties.maximum_packet_size or UNLIMITED_PACKET_SIZE
        size = max(_HEADER_BYTES, limit - _HEADER_BYTES - len(topic.encode()))
        parts = [letter[start : start + size] for start in range(0, len(letter), size)]
        remaining = len(parts)

        def done(rejection: str | None) -> None:
            nonlocal remaining
            if rejection:
                self.connection.abort(
                    IntegrationError(f"cannot publish a dead letter to {topic}: {rejection}")
                )
            elif not (remaining := remaining - 1):
                self._stats.dead_letters += 1
                message.finish()

        for number, part in enumerate(parts, 1):
            label = DEAD_LETTER_PROPERTY, f"{document.id} {number}/{len(parts)}"
            self.sender.send(
                Publication(topic, done, 1, part, properties=Properties(user_properties=(label,)))
            )
