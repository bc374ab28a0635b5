"""Bounds the large messages that a node is writing to persistent clients' sockets (I24).

Once begun, a message must stay in memory until its socket has taken it. A connection begins one at a time, and only
with a claim. A broadcast's payload is held and counted once, so a slow fleet leaves the room to others.
"""

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Hashable
from dataclasses import dataclass
from typing import NamedTuple

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.unsent import WRITE_BYTES
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.persisted_record import Message
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_STALL = 60.0  # seconds; a device that reads a kilobyte a second makes room in its socket within this time


class Claim(NamedTuple):
    """The memory that a message needs. Equal claims share it."""

    content: Hashable
    size: int
    is_shared: bool = True
    """If not, each connection needs that much."""


def claim_for(message: Message) -> Claim | None:
    """None for a message that needs none."""
    if (size := message.memory_bytes) <= WRITE_BYTES:
        return None
    if size - len(message.value) > WRITE_BYTES:  # each receiver has its own topic and properties
        return Claim(message.offset, size, is_shared=False)
    return Claim((message.source_partition, message.source_offset), len(message.value))


@dataclass(slots=True)
class _Content:
    writers: int = 0
    payload: bytes | None = None


class LargeWrites:
    """Claims are granted in order. While any waits, a client that reads nothing is disconnected; it loses nothing."""

    def __init__(self, max_bytes: int, counters: Counters) -> None:
        self._room = max_bytes
        self._counters = counters
        self._loop = asyncio.get_running_loop()
        self._contents: dict[Claim, _Content] = {}
        self._granted: dict[Connection, Claim] = {}
        self._waiting: OrderedDict[Connection, Claim] = OrderedDict()
        self._is_watching = False

    def acquire(self, connection: Connection, claim: Claim) -> bool:
        """Whether a connection may begin its next message. If not, its feed is pumped when it may."""
        if not claim.is_shared:
            claim = claim._replace(content=(id(connection), claim.content))
        if self._granted.get(connection) == claim:
            return True
        if connection in self._granted:
            self.release(connection)
        if self._fits(claim):
            self._grant(connection, claim)
            return True
        self._waiting[connection] = claim
        self._watch()
        return False

    def share(self, connection: Connection, payload: bytes) -> bytes:
        """The payload of a granted claim, as the object that its other writers use."""
        content = self._contents[self._granted[connection]]
        if content.payload != payload:
            content.payload = payload
        return content.payload or b""

    def release(self, connection: Connection) -> None:
        """Its socket has taken the message, or it has ended."""
        self._waiting.pop(connection, None)
        if (claim := self._granted.pop(connection, None)) is not None:
            self._contents[claim].writers -= 1
            if not self._contents[claim].writers:
                del self._contents[claim]
                self._room += claim.size
        while self._waiting and self._fits((first := next(iter(self._waiting.items())))[1]):
            self._grant(*first)
            self._loop.call_soon(_pump, first[0])

    def _fits(self, claim: Claim) -> bool:
        return self._room > 0 or claim in self._contents

    def _grant(self, connection: Connection, claim: Claim) -> None:
        self._waiting.pop(connection, None)
        self._granted[connection] = claim
        if claim not in self._contents:
            self._contents[claim] = _Content()
            self._room -= claim.size
        self._contents[claim].writers += 1

    def _watch(self) -> None:
        if self._waiting and not self._is_watching:
            self._is_watching = True
            before = {connection: self._progress(connection) for connection in self._granted}
            self._loop.call_later(_STALL, self._end_stalls, before)

    def _progress(self, connection: Connection) -> Hashable:
        return self._granted.get(connection), connection.drains, connection.buffered_bytes

    def _end_stalls(self, before: dict[Connection, Hashable]) -> None:
        for connection, state in before.items():
            if not self._waiting or self._progress(connection) != state:
                continue
            # If it is not congested, its message has not arrived yet, and it claims the room again then.
            if connection.is_congested:
                self._counters.disconnected_slow += 1
                log.warning(
                    "Disconnecting client %r: it does not read, and other clients' large messages wait for its memory."
                    " Its messages stay queued. To wait for more such clients, raise SLUICEMQ_DELIVERY_BUFFER_BYTES",
                    connection.client_id[:200],
                    extra={"client": connection.client_id},
                )
                connection.disconnect(ReasonCode.QUOTA_EXCEEDED)
            self.release(connection)
        self._is_watching = False
        self._watch()


def _pump(connection: Connection) -> None:
    if connection.feed is not None:
        connection.feed.pump()
