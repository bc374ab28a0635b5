"""The messages that a persistent session's feed has got and not sent, within the node's budget (I24). No I/O."""

from collections import deque
from collections.abc import Callable

from edge.gateway.delivery.decoding import Decoder
from edge.gateway.delivery.large_writes import Claim, LargeWrites, claim_for
from edge.gateway.delivery.requeuing import Requeuing
from edge.gateway.delivery.sender import Sender
from sluicemq.contracts.persisted_record import MESSAGE_BYTES, Message
from sluicemq.contracts.read_ahead import RESERVED_BYTES, ReadAheadBudget, SharedParts
from sluicemq.telemetry.counters import Counters

_SMALL_WINDOW = 64  # messages


def read_ahead_limits(max_queued: int, max_queued_bytes: int) -> tuple[int, int]:
    """How many messages and bytes of memory are read ahead for one client.

    A small message takes far more memory than its size, so a low byte limit alone would allow only a few for each
    round trip to Kafka.
    """
    return max_queued, max(max_queued_bytes, MESSAGE_BYTES * min(max_queued, _SMALL_WINDOW))


class ReadAhead:
    """After an eviction, its feed reads again only when the first message can be sent, and then half as far."""

    def __init__(
        self, budget: ReadAheadBudget[ReadAhead], max_bytes: int, evicted: Callable[[list[Message]], None]
    ) -> None:
        self.messages: deque[Message] = deque()
        self.size = 0
        """Their `memory_bytes`, which the feed keeps up to date."""
        self.shared = SharedParts(budget)
        self.window = max_bytes
        """How many bytes the feed should read ahead."""
        self.requeuing: Requeuing | None = None
        self._budget = budget
        self._max_bytes = max_bytes
        self._evicted = evicted
        self._first_evicted: tuple[int, Claim | None] | None = None

    @property
    def is_suspended(self) -> bool:
        """Whether the feed should read nothing."""
        return self._first_evicted is not None

    def charge(self) -> None:
        """Report its size, which may evict others."""
        self._budget.charge(self, self.size, self.shared.size)

    def pumped(self, sender: Sender, *, has_sent: bool) -> None:
        """The feed has sent all that it can."""
        if self._first_evicted is not None:
            offset, claim = self._first_evicted
            if sender.can_send(offset) and sender.can_write(claim):
                self._first_evicted = None
        elif self.window < self._max_bytes and has_sent and not self.messages and sender.has_room:
            self.window = min(2 * self.window, self._max_bytes)
        self.charge()

    def evict(self) -> None:
        """Free its messages, unless some are being declined: those may return to their place among them."""
        if not self.messages or (self.requeuing is not None and self.requeuing.pending):
            return
        messages = list(self.messages)
        self._first_evicted = messages[0].offset, claim_for(messages[0])
        self.window = min(max(min(self.size, self.window) // 2, RESERVED_BYTES), self._max_bytes)
        self.messages.clear()
        self.shared.clear()
        self.size = 0
        if self.requeuing is not None:
            self.requeuing.unsubscribed()  # it may, before they are back
        self._evicted(messages)

    def close(self) -> None:
        """Its connection has ended. This also breaks the cycles with its feed, because full collections are rare."""
        self.requeuing = None
        self._evicted = lambda _messages: None
        self.messages.clear()
        self.shared.clear()
        self.size = 0
        self.charge()


class DeliveryMemory:
    """An edge's part of `SLUICEMQ_DELIVERY_BUFFER_BYTES`. The last quarter is its forwarder's."""

    def __init__(self, max_bytes: int, counters: Counters) -> None:
        self.read_ahead = ReadAheadBudget[ReadAhead](max_bytes // 4)
        self.writes = LargeWrites(max_bytes // 2, counters)
        self.decoder = Decoder()
