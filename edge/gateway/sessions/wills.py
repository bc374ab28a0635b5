"""A node's part in wills: it sends each with its CONNECT, and reports the end that triggers it.

The session's owner publishes it, because only the owner knows whether the node is fenced and whether the session has
resumed (I8).
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace

from contracts.link.port import Done, Result
from contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS, property_headers
from contracts.record_sizes import ENVELOPE_BYTES, record_bytes
from contracts.will_record import Will
from edge.gateway.connections.connection import Connection
from edge.gateway.publish.headers import message_properties
from sluicemq.formats.message_topics import MAX_PACKET_BYTES


class TriggeredWills:
    """Where the ends that trigger wills are in the owners' log, so that a stopping gateway can wait for the owners."""

    def __init__(self) -> None:
        self._offsets: dict[int, int] = {}
        self._unwritten = 0
        self._all_written = asyncio.Event()

    def sending(self) -> Done:
        """The callback for such an event."""
        self._unwritten += 1
        self._all_written.clear()
        return self._written

    async def last_offsets(self, seconds: float) -> dict[int, int]:
        """By partition, the offset of the last such event. Waits this long at most for those on their way."""
        if self._unwritten:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._all_written.wait(), seconds)
        return dict(self._offsets)

    def _written(self, result: Result) -> None:
        if result.offset >= 0:
            self._offsets[result.partition] = result.offset
        self._unwritten -= 1
        if not self._unwritten:
            self._all_written.set()


def will_of(connection: Connection) -> Will | None:
    """A connection's will as its owner stores it."""
    will = connection.will
    if will is None:
        return None
    # Its expiry begins to run when it is published.
    properties = property_headers(replace(message_properties(will.properties), published_at_ms=None))
    headers = (*connection.headers, QOS_HEADERS[will.qos], RETAIN_HEADERS[will.retain], *properties)
    return Will(will.topic, will.payload, headers, will.properties.will_delay_interval or 0)


def is_oversize(will: Will) -> bool:
    """Whether a will is too large for the session topics, which do not grow with the packet limit."""
    return record_bytes(will.topic.encode(), will.payload, will.headers) > MAX_PACKET_BYTES + ENVELOPE_BYTES
