"""The output that waits for full sockets, and the node's bound on it (I10).

It is kept outside the transports, so that subscribers share a message's bytes and QoS 0 can still be dropped.
"""

from collections import deque
from collections.abc import Iterable
from typing import Protocol

from edge.gateway.connections.drop_log import DropLog
from edge.mqtt.packets import Publish
from edge.mqtt.primitives import PacketCursor
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reading import READERS
from sluicemq.telemetry.counters import Counters

WRITE_BYTES = 32 << 10
"""Most transports copy what they are given, so they get so much at a time, and none while they hold more (I24)."""
_OVERHEAD = 48  # bytes that a waiting frame costs besides its content


class UnsentFrames:
    """One connection's packets, in order. No I/O."""

    __slots__ = ("_begun", "_kinds", "_packets", "answer_bytes", "droppable_bytes", "size")

    _ANSWER, _MESSAGE, _DROPPABLE = range(3)

    def __init__(self) -> None:
        self._packets: deque[bytes | list[bytes]] = deque()
        """A large one has several chunks."""
        self._kinds: deque[int] = deque()
        self._begun: deque[memoryview] = deque()
        """The rest of a packet that is partly taken."""
        self.size = 0
        """The memory of all packets."""
        self.droppable_bytes = 0
        """That of the QoS 0 messages."""
        self.answer_bytes = 0
        """The length of the packets other than PUBLISH."""

    def add(self, frames: Iterable[bytes], *, has_aliases: bool) -> None:
        """Append the core's output."""
        frames = iter(frames)
        for frame in frames:
            header = PacketCursor(frame, 1)
            chunks = [frame]
            missing = header.variable() - header.remaining
            while missing > 0:
                chunks.append(next(frames))
                missing -= len(chunks[-1])
            if frame[0] >> 4 != PacketType.PUBLISH:
                kind = self._ANSWER
            elif frame[0] & 0b110 or (has_aliases and _defines_alias(b"".join(chunks))):
                kind = self._MESSAGE
            else:
                kind = self._DROPPABLE
            self._packets.append(chunks if len(chunks) > 1 else frame)
            self._kinds.append(kind)
            self._count(sum(map(len, chunks)), kind, 1)

    def take(self, size: int) -> bytes:
        """Remove the first bytes, at most this many."""
        taken: list[bytes | memoryview] = []
        while size > 0 and (self._begun or self._packets):
            if self._begun:
                chunk = self._begun.popleft()
                if len(chunk) > size:
                    self._begun.appendleft(chunk[size:])
                taken.append(chunk[:size])
                self.size -= len(taken[-1])
                size -= len(taken[-1])
                continue
            packet = self._packets.popleft()
            chunks = packet if isinstance(packet, list) else [packet]
            length = sum(map(len, chunks))
            self._count(length, self._kinds.popleft(), -1)
            if length <= size:
                taken += chunks
                size -= length
            else:
                self._begun += map(memoryview, chunks)
                self.size += length
        return b"".join(taken)

    def take_view(self) -> memoryview | None:
        """Remove the middle of a large payload, if that comes next, for a transport that does not copy it.

        Its end stays, so that the connection is congested as long as the transport keeps the payload in memory.
        """
        if not self._begun or len(chunk := self._begun[0]) <= 2 * WRITE_BYTES:
            return None
        self._begun[0] = chunk[-WRITE_BYTES:]
        self.size -= len(chunk) - WRITE_BYTES
        return chunk[:-WRITE_BYTES]

    def drop_qos0(self) -> int:
        """Remove the QoS 0 messages that have not begun; returns their number."""
        count = len(self._packets)
        pairs = zip(self._packets, self._kinds, strict=True)
        self._packets = deque(packet for packet, kind in pairs if kind != self._DROPPABLE)
        self._kinds = deque(kind for kind in self._kinds if kind != self._DROPPABLE)
        self.size -= self.droppable_bytes
        self.droppable_bytes = 0
        return count - len(self._packets)

    def _count(self, length: int, kind: int, sign: int) -> None:
        self.size += sign * (length + _OVERHEAD)
        if kind == self._DROPPABLE:
            self.droppable_bytes += sign * (length + _OVERHEAD)
        elif kind == self._ANSWER:
            self.answer_bytes += sign * length


def _defines_alias(frame: bytes) -> bool:
    """Whether later packets depend on this MQTT 5 PUBLISH."""
    body = PacketCursor(frame, 1)
    packet = READERS[PacketType.PUBLISH](frame[0], body.take(body.variable()), ProtocolVersion.V5)
    return isinstance(packet, Publish) and bool(packet.topic and packet.properties.topic_alias)


class SlowReader(Protocol):
    """A connection with unsent frames."""

    client_id: str

    def drop_unsent(self) -> int:
        """Drop its waiting QoS 0 messages, and new ones until it reads again. Returns their number."""


class UnsentBudget:
    """Bounds the waiting QoS 0 messages of all clients.

    Above the bound, the clients that have been behind the longest lose theirs. So those that are stuck, however many,
    leave the room to one that only pauses.
    """

    def __init__(self, max_bytes: int, counters: Counters) -> None:
        self._max_bytes = max_bytes
        self._counters = counters
        self._sizes: dict[SlowReader, int] = {}  # in the order in which they fell behind
        self._total = 0
        self._log = DropLog(
            "it has been behind the longest, and the gateway's buffers are full. "
            "Raise SLUICEMQ_MAX_TOTAL_UNSENT_BYTES, or use QoS 1"
        )

    def charge(self, reader: SlowReader, size: int) -> None:
        """A connection's waiting QoS 0 messages now have this size."""
        self._total += size - self._sizes.get(reader, 0)
        if size:
            self._sizes[reader] = size
        else:
            self._sizes.pop(reader, None)
        while self._total > self._max_bytes:
            oldest = next(iter(self._sizes))
            self._total -= self._sizes.pop(oldest)
            count = oldest.drop_unsent()
            self._counters.drop("dropped_slow", oldest.client_id, count)
            self._log.dropped(oldest.client_id, count)
