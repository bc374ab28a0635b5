"""Decodes and encodes a broadcast once for all recipients that get it in one iteration of the event loop."""

import asyncio

from edge.gateway.connections.outgoing import outgoing_message
from edge.mqtt.message import OutgoingMessage
from sluicemq.contracts import publish_record
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.publish_record import PublishRecord


def decode(message: Message, now: float) -> tuple[PublishRecord, OutgoingMessage]:
    """A queued message for one recipient; raises `RecordError`."""
    record = publish_record.decode(message.topic.encode(), message.value, message.headers)
    return record, outgoing_message(record, now, message.offset)


class Decoder:
    """For the messages of list records. It keeps nothing longer, because no budget counts their encodings."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._decoded: dict[int, tuple[Message, tuple[PublishRecord, OutgoingMessage]]] = {}

    def decode(self, message: Message, now: float) -> tuple[PublishRecord, OutgoingMessage]:
        """As the function, but the caller must not change the result."""
        if (found := self._decoded.get(id(message.headers))) is None:
            if not self._decoded:
                self._loop.call_soon(self._forget)
            found = self._decoded[id(message.headers)] = message, decode(message, now)
        return found[1]

    def _forget(self) -> None:
        for _, (_, outgoing) in self._decoded.values():
            outgoing.drop_content()
        self._decoded.clear()
