"""The live messages of lists that their recipients' attachments have not taken yet. No I/O.

Every later record of a partition waits for a broadcast's distribution. So the work for each recipient is deferred until
its turn in a page, and a further message for the same list is appended once for all who still wait.
"""

from dataclasses import dataclass, field

from coordinator.forwarding.recent_records import CLIENT_BYTES, Broadcast
from sluicemq.contracts.persisted_record import Message

MAX_BYTES = 4 << 20
"""For a partition, outside the budget. Above it, attachments take their messages at once."""
_REFERENCE_BYTES = 8

Entry = tuple[Message, int | None]
"""A message and its Kafka timestamp."""


@dataclass(slots=True)
class ListQueue:
    """The messages for one list, and the clients that get whatever is appended."""

    entries: list[Entry] = field(default_factory=list)
    followers: set[str] = field(default_factory=set)


class ListQueues:
    """Those of one partition."""

    def __init__(self) -> None:
        self._queues: dict[frozenset[str], ListQueue] = {}
        self._room = MAX_BYTES

    def clear(self) -> None:
        """Call it when no attachment is due, so that nothing is deferred."""
        self._queues.clear()
        self._room = MAX_BYTES

    def append(self, broadcast: Broadcast, at_ms: int | None) -> ListQueue | None:
        """Returns the message's queue; None if there is no room."""
        each = _REFERENCE_BYTES if broadcast.clients in self._queues else CLIENT_BYTES
        self._room -= broadcast.message.memory_bytes + each * len(broadcast.clients)
        if self._room < 0:
            return None
        queue = self._queues.setdefault(broadcast.clients, ListQueue())
        queue.entries.append((broadcast.message, at_ms))
        return queue


class Deferred:
    """One attachment's messages: some earlier ones, and a queue from its present last entry on."""

    __slots__ = ("_client_id", "_earlier", "_queue", "_start")

    def __init__(self, client_id: str, earlier: list[Entry], queue: ListQueue) -> None:
        self._client_id = client_id
        self._earlier = earlier
        self._queue = queue
        self._start = len(queue.entries) - 1
        queue.followers.add(client_id)

    def end(self) -> list[Entry]:
        """Stop following the queue, and return all messages."""
        self._queue.followers.remove(self._client_id)
        self._earlier += self._queue.entries[self._start :]
        return self._earlier
