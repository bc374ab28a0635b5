"""Returns the undelivered messages of clean sessions to their share groups, whose dispatchers choose again."""

from dataclasses import dataclass

from edge.gateway.connections.connection import Connection
from sluicemq.contracts.link.port import Link, Log
from sluicemq.contracts.shared_record import RecordHeaders, without_member
from sluicemq.telemetry.counters import Counters


@dataclass(slots=True)
class SharedRecord:
    """A record of the shared downlink; the tag of its delivery."""

    group: str
    value: bytes | None
    headers: RecordHeaders


class ShareReturner:
    """Its writes are never fenced: no other node has the messages of a clean session."""

    def __init__(self, link: Link, counters: Counters) -> None:
        self._link = link
        self._counters = counters

    def leave(self, connection: Connection) -> None:
        """Return a clean session's messages, once the removal of its subscriptions is durable."""
        for delivery in connection.core.session.outbound.unfinished():
            record = delivery.message.tag
            if not isinstance(record, SharedRecord):
                continue
            if delivery.qos == 1 or not delivery.packet_id:
                self.requeue_record(record)
            elif not delivery.is_released:  # QoS 2 that was sent must not go to another member [MQTT-4.8.2-5]
                self._counters.drop_shared("sent", [record.group])

    def requeue_record(self, record: SharedRecord) -> None:
        """Append one message to `tbmq.msg.shared`."""
        self._counters.shared_returned += 1
        headers = [(name, content or b"") for name, content in without_member(record.headers)]
        self._link.append(Log.RETURNED_SHARES, record.group.encode(), record.value, headers)
