"""The output that waits for full sockets, and the node's bound on it (I10).

It is kept outside the transports, so that subscribers share a message's bytes and QoS 0 can still be dropped.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Protocol

from edge.gateway.connections.drop_log import DropLog
from edge.mqtt.packets import Publish
from edge.mqtt.primitives import PacketCursor
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reading import READERS
from telemetry.counters import Counters

_OVERHEAD = 48  # bytes that a waiting frame costs besides its content


class UnsentFrames:
    """One connection's frames, in order. No I/O."""

    __slots__ = ("_frames", "_kinds", "answer_bytes", "droppable_bytes", "size")

    _ANSWER, _MESSAGE, _DROPPABLE = range(3)

    def __init__(self) -> None:
        self._frames: deque[bytes] = deque()
        self._kinds: deque[int] = deque()
        self.size = 0
        """The memory of all frames."""
        self.droppable_bytes = 0
        """That of the QoS 0 messages."""
        self.answer_bytes = 0
        """The length of the packets other than PUBLISH."""

    def add(self, frames: Iterable[bytes], *, has_aliases: bool) -> None:
        """Append the core's output, in which a large QoS 1 or 2 message has two frames."""
        is_tail = False
        for frame in frames:
            if is_tail:
                kind, is_tail = self._MESSAGE, False
            elif frame[0] >> 4 != PacketType.PUBLISH:
                kind = self._ANSWER
            elif frame[0] & 0b110:
                header = PacketCursor(frame, 1)
                kind, is_tail = self._MESSAGE, header.variable() > header.remaining
            else:
                kind = self._MESSAGE if has_aliases and _defines_alias(frame) else self._DROPPABLE
            self._frames.append(frame)
            self._kinds.append(kind)
            self._count(frame, kind, 1)

    def take(self, size: int) -> bytes:
        """Remove the first frames, until they have this many bytes."""
        taken = []
        while self._frames and size > 0:
            taken.append(frame := self._frames.popleft())
            self._count(frame, self._kinds.popleft(), -1)
            size -= len(frame)
        return b"".join(taken)

    def drop_qos0(self) -> int:
        """Remove the QoS 0 messages; returns their number."""
        count = len(self._frames)
        pairs = zip(self._frames, self._kinds, strict=True)
        self._frames = deque(frame for frame, kind in pairs if kind != self._DROPPABLE)
        self._kinds = deque(kind for kind in self._kinds if kind != self._DROPPABLE)
        self.size -= self.droppable_bytes
        self.droppable_bytes = 0
        return count - len(self._frames)

    def _count(self, frame: bytes, kind: int, sign: int) -> None:
        self.size += sign * (len(frame) + _OVERHEAD)
        if kind == self._DROPPABLE:
            self.droppable_bytes += sign * (len(frame) + _OVERHEAD)
        elif kind == self._ANSWER:
            self.answer_bytes += sign * len(frame)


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
        self._max_bytes, self._counters = max_bytes, counters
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
            self._counters.dropped_slow += count
            self._log.dropped(oldest.client_id, count)
