"""Returns undelivered messages to their share groups, whose dispatchers choose again."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from contracts.application_shares import is_of_application_share
from contracts.link.application_shares import RequeueShared
from contracts.link.port import Done, Link, Log
from contracts.persisted_record import Message
from contracts.shared_record import RecordHeaders, without_member
from edge.gateway.connections.connection import Connection
from telemetry.counters import Counters


@dataclass(slots=True)
class SharedRecord:
    """A record of the shared downlink; the tag of its delivery."""

    group: str
    value: bytes | None
    headers: RecordHeaders


class ShareReturner:
    """Its writes are never fenced: no other node has the messages of a clean session."""

    def __init__(self, link: Link, counters: Counters) -> None:
        self._link, self._counters = link, counters

    def leave(self, connection: Connection) -> None:
        """Return a clean session's messages, once the removal of its subscriptions is durable."""
        for delivery in connection.core.session.outbound.unfinished():
            record = delivery.message.tag
            # QoS 2 that was sent must not go to another member [MQTT-4.8.2-5].
            if isinstance(record, SharedRecord) and (delivery.qos == 1 or not delivery.packet_id):
                self.requeue_record(record)

    def requeue(self, message: Message) -> asyncio.Future[bool]:
        """Return one message of a persistent session; the result says whether its group has it."""
        written: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        if is_of_application_share(message.source_partition):
            self._counters.shared_returned += 1
            query = RequeueShared(message.value, list(message.headers))
            self._link.ask(query, lambda answer: written.set_result(answer.is_written))
        else:
            record = SharedRecord(message.filter, message.value, message.headers)
            self.requeue_record(record, lambda result: written.set_result(result.error is None))
        return written

    def requeue_record(self, record: SharedRecord, done: Done | None = None) -> None:
        """Append one message to `tbmq.msg.shared`."""
        self._counters.shared_returned += 1
        headers = [(name, content or b"") for name, content in without_member(record.headers)]
        self._link.append(Log.RETURNED_SHARES, record.group.encode(), record.value, headers, done)
