"""The forwarded messages of one connection, and the credit that bounds them (I10). No I/O."""

from collections import deque
from collections.abc import Callable

from pyroaring import BitMap64

from edge.gateway.delivery.read_ahead import ReadAhead
from sluicemq.contracts.client_offsets import advance_offsets, rewind_offsets
from sluicemq.contracts.link.forwarding import Attach, BacklogSummary, Credit, Delivery, Resume
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.read_ahead import ReadAheadBudget
from sluicemq.contracts.wall_clock import epoch_ms

WINDOW_MESSAGES, WINDOW_BYTES = 2_000, 4 << 20
"""Enough to cover a slow round trip, and little enough that one backlog does not monopolize the downlink."""


class Buffer:
    """It outlives a stream, so a new forwarder continues exactly after the last message (I5, I6)."""

    def __init__(
        self,
        client_id: str,
        attachment: int,
        max_messages: int,
        max_bytes: int,
        in_flight: int,
        budget: ReadAheadBudget[ReadAhead],
        evicted: Callable[[], None],
        sent: tuple[int, ...] | None = (),
        *,
        has_connack: bool = False,
    ) -> None:
        """The forwarder queues up to `max_messages` and `max_bytes`; `in_flight` is the MQTT window.

        `evicted` must attach it again. `sent` is as in `Attach`, or None if it is unknown.
        """
        self._sent = sent
        self._is_late = has_connack
        self.client_id = client_id
        self.attachment = attachment
        self._full_window = max(min(max_bytes, WINDOW_BYTES), 1)
        self._max_bytes = self._full_window
        self.ahead = ReadAhead(budget, self._full_window, self._rewind)
        self.unsent = self.ahead.messages
        self._evicted = evicted
        self._declined: BitMap64 | None = None
        """They come again after an eviction, and are ignored then."""
        self._in_flight_bytes = 0
        """As of the last eviction. The credit covers that much besides what it reads ahead."""
        self.sizes: dict[int, int] = {}
        """The `memory_bytes` of every unacknowledged message, by offset."""
        self.last_offset = -1
        self.backlog: BacklogSummary | None = None
        """As of the first load; later ones may lack this connection's acknowledgements. Its offsets advance."""
        self.releases: deque[int] = deque()
        """The offsets whose PUBREC reached an earlier connection, and whose PUBREL is unsent."""
        self._received: set[int] = set()
        self.position: int | None = None
        """The forwarder's position in its latest page for this connection."""
        self.complete = -1
        """It has taken all of the client's messages before this offset."""
        self._next_offset = 0
        self._is_current = False
        self._limits = max_messages, max_bytes
        self._max_messages = max(min(max_messages, WINDOW_MESSAGES), in_flight)
        self._bytes = 0
        self._freed_messages = self._freed_bytes = 0

    def begin_empty(self, offset: int) -> None:
        """Before `attach`: the queue has no records before this offset, so there is no backlog to load."""
        self.backlog = BacklogSummary(-1, [], offset, {})
        self.complete = self._next_offset = offset

    def attach(self, complete: int, payload_cache: int) -> tuple[Attach, Credit]:
        """The commands that attach it to a new stream; `complete` is from the last page of the previous one."""
        resume = None
        sent = self._sent or ()
        most_unknown = self._max_messages if self._sent is None else 0
        if (backlog := self.backlog) is not None:
            sent = ()
            most_unknown = 0
            if self._is_current:
                self._next_offset = max(self._next_offset, self.last_offset + 1, backlog.end, complete)
            offsets = backlog.offsets if self._next_offset < backlog.end else b""
            resume = Resume(self._next_offset, backlog.end, backlog.deduplication, offsets)
        self._is_current = False
        self._freed_messages = self._freed_bytes = 0
        is_late = self._is_late
        self._is_late = True
        return (
            Attach(
                self.client_id,
                self.attachment,
                resume,
                *self._limits,
                sent,
                most_unknown,
                is_late=is_late,
                asked_at_ms=epoch_ms(),
                payload_cache=payload_cache,
            ),
            Credit(self.client_id, self._max_messages - len(self.sizes), self._max_bytes - self._bytes),
        )

    def take(self, delivery: Delivery, position: int) -> None:
        """Add the connection's part of a page."""
        self.position = position
        if self.backlog is None:
            self.backlog = delivery.backlog
        if self.backlog is None:
            return
        self._is_current = delivery.behind is None
        self._next_offset = delivery.behind or self._next_offset
        self.complete = max(position, self.backlog.end) if delivery.behind is None else delivery.behind
        if delivery.backlog is not None:  # a reload can reveal a PUBREC that was logged late
            received = set(delivery.backlog.received)
            self.releases.extend(sorted(received - self._received))
            self._received = received
        while self.unsent and self.unsent[0].offset < delivery.cleared:
            self.ahead.size -= self.sizes[self.unsent[0].offset]
            self.ahead.shared.remove(self.unsent[0].offset)
            self.free(self.unsent.popleft().offset)
        for message, _ in delivery.messages:
            advance_offsets(self.backlog.deduplication, message)
            self.last_offset = message.offset
            size = message.memory_bytes
            self.sizes[message.offset] = size
            self._bytes += size
            if self._declined is not None and message.offset in self._declined:
                self.free(message.offset)
            else:
                self.unsent.append(message)
                self.ahead.size += size
                self.ahead.shared.add(message)

    def refresh(self) -> None:
        """Learn how far the forwarder has read. It tells that only with a message, or with a new attachment."""
        if self._is_current and not self.unsent:
            self._evicted()

    def decline(self, offset: int) -> None:
        """A message that has left `unsent` returns to its share group."""
        self._declined = self._declined or BitMap64()
        self._declined.add(offset)
        self.ahead.size -= self.sizes.get(offset, 0)
        self.ahead.shared.remove(offset)
        self.free(offset)

    def free(self, offset: int) -> None:
        """A message will never be sent again."""
        if (size := self.sizes.pop(offset, None)) is not None:
            self._bytes -= size
            self._freed_messages += 1
            self._freed_bytes += size

    def credit(self) -> Credit | None:
        """The freed room, once it is a quarter of the window or delivery would otherwise stop."""
        growth = self._grow() if self._max_bytes < self._full_window else 0
        messages = self._freed_messages
        size = self._freed_bytes + growth
        if not self._max_bytes:
            return None
        if not growth and 4 * messages < self._max_messages and 4 * size < self._max_bytes:
            if self.unsent or not messages:
                return None
            if len(self.sizes) + messages < self._max_messages and self._bytes + size < self._max_bytes:
                return None
        self._freed_messages = self._freed_bytes = 0
        return Credit(self.client_id, messages, size)

    def _grow(self) -> int:
        """After an eviction, follow the window of `ahead`. Returns the bytes that this adds."""
        before = self._max_bytes
        if not self.ahead.is_suspended:
            self._max_bytes = min(self._in_flight_bytes + self.ahead.window, self._full_window)
        return self._max_bytes - before

    def _rewind(self, messages: list[Message]) -> None:
        """Go back to the state before it took its last messages, without any credit."""
        for message in reversed(messages):
            self._bytes -= self.sizes.pop(message.offset)
            if self.backlog is not None and message.offset >= self.backlog.end:
                rewind_offsets(self.backlog.deduplication, message)
        self.complete = self._next_offset = messages[0].offset
        self.last_offset = self._next_offset - 1
        self._is_current = False
        self._in_flight_bytes = self._bytes
        self._max_bytes = 0
        self._evicted()
