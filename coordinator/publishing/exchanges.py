"""QoS 2 from the client, in sessions that outlive their connection: exactly once, whatever dies in between (I5).

Each step is in the session's log before it has an effect that the client could see:

* `q2_begun` before the message is appended to `tbmq.msg.all`, with the place from which on it would stand there;
* `q2_confirmed` after that, unwaited for: it only saves a search;
* `q2_released` before PUBCOMP, so that the packet id is free before the client uses it again.

Whoever goes on with a session that has begun an exchange looks in `tbmq.msg.all` (settling.py): if the message is
there, its client is sent PUBREC; if not, the client's repetition is a new message.
"""

from __future__ import annotations

from collections.abc import Callable

from contracts.delayed_record import DELAYED_PREFIX
from contracts.ordering import TopicPartitioner
from contracts.session_event import (
    ExchangeBegun,
    ExchangeConfirmed,
    ExchangeReleased,
    SessionEvent,
)
from edge.gateway.connections.connection import Connection
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.mqtt.packets import Publish
from kafkaio import KafkaError, Message
from kafkaio.appender import Durable


class Exchanges:
    """The exchanges of this gateway's persistent clients."""

    def __init__(
        self, partitioner: TopicPartitioner, marks: DeduplicationOffsets,
        tell: Callable[[str, SessionEvent, Durable | None], None],
        delayed_place: Callable[[str], tuple[int, int]] | None = None,
    ) -> None:  # fmt: skip
        """Prepare to take exchanges.

        Args:
            partitioner: Maps topics to the partitions of `tbmq.msg.all`.
            marks: What this gateway has seen of them; what is appended later stands behind it.
            tell: Appends a session's event for its owner.
            delayed_place: Tells the source partition, and the place from which on, of a publish to `$delayed/…`.
        """
        self._partitioner = partitioner
        self._marks = marks
        self._tell = tell
        self._delayed_place = delayed_place

    def begin(self, connection: Connection, packet: Publish, durable: Durable) -> None:
        """Log the start of a QoS 2 exchange. Its message may be appended once that is durable."""
        handle = connection.handle
        if handle is None:
            return
        begun = ExchangeBegun(handle.id, packet.packet_id, *self._place(packet.topic))
        self._tell(handle.client_id, begun, durable)

    def _place(self, topic: str) -> tuple[int, int]:
        if self._delayed_place is not None and topic.startswith(DELAYED_PREFIX):
            return self._delayed_place(topic)
        source = self._partitioner.partition(topic.encode())
        return source, self._marks.seen(source) + 1

    def confirmed(self, connection: Connection, packet_id: int) -> None:
        """Its message is in Kafka."""
        if connection.handle is not None:
            self._tell(connection.client_id, ExchangeConfirmed(connection.handle.id, packet_id), None)

    def release(self, connection: Connection, packet_id: int) -> None:
        """PUBREL came: note it, then PUBCOMP."""
        handle = connection.handle
        if handle is None:
            return

        def durable(error: KafkaError | None, _: Message) -> None:
            if error is None:
                connection.core.confirm_release(packet_id)
                connection.changed()

        self._tell(handle.client_id, ExchangeReleased(handle.id, packet_id), durable)
