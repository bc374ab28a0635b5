"""The session store interface.

All methods block, are thread-safe and may raise StoreUnavailableError.
"""

import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import ClientChanges, PartitionBatch, Position
from sluicemq.contracts.persisted_record import MESSAGE_BYTES
from sluicemq.stores import stored_headers
from sluicemq.telemetry.drop_ranking import DropRanking

__all__ = [
    "DEFAULT_LIMITS",
    "READER_LIMITS",
    "ClientBacklog",
    "ClientChanges",
    "Limits",
    "PartitionBatch",
    "Position",
    "Store",
    "StoreCounts",
    "StoredMessage",
    "WaitingCounts",
]


@dataclass(frozen=True, slots=True)
class Limits:
    """A store's retention limits."""

    messages: int | None = None
    """The user's limit for each client. Above it, those that have expired or soon will are dropped first, then the
    oldest (`stores.expiry`). PUBREC markers must survive, so they do not count.
    """
    ttl_seconds: int = 604_800
    """Retention from the time of storage. The default, seven days, matches the log's."""
    cached: int = 10_000
    """Without a limit, the store has so many of a client's messages, and the older ones come from the log."""

    @property
    def tidy_seconds(self) -> int:
        """How often the sink deletes what is past the TTL. Each time, it visits every queue."""
        return min(max(self.ttl_seconds // 2, 5), 3_600)


DEFAULT_LIMITS = Limits()
READER_LIMITS = Limits(ttl_seconds=1 << 32)
"""Only the sink knows the TTL, so other processes read whatever it has kept."""
PAGE_BYTES = 2 << 20
"""How much of a queue is read at once, by default."""


@dataclass(frozen=True, slots=True)
class StoredMessage:
    """A stored record of the persisted log."""

    offset: int
    """Its offset in its partition of `tbmq.msg.persisted`."""
    value: bytes
    """The payload."""
    headers_text: str
    """All headers of the record, as `sluicemq.stores.stored_headers` writes them."""
    digest: bytes = field(default=b"", compare=False)
    """The digest of the payload, if other messages share it."""

    @property
    def headers(self) -> list[tuple[str, bytes | None]]:
        """All headers of the record, in order.

        Decoded on access: this is most of a message's cost, and a backlog is consumed a few messages at a time.
        """
        return stored_headers.decode(self.headers_text)

    @property
    def size(self) -> int:
        """What it counts towards a page."""
        return MESSAGE_BYTES + len(self.value) + len(self.headers_text)


@dataclass(frozen=True, slots=True)
class ClientBacklog:
    """A client's unacknowledged messages as of `position`."""

    messages: Sequence[StoredMessage]
    """To be sent as PUBLISH; ascending by offset. Only the first ones, if there are `unread` ones."""
    received: set[int]
    """Offsets that have had a PUBREC and need only PUBREL; disjoint from `messages`."""
    position: Position | None
    """Where to resume reading the log; None means from the beginning. The per-client part of its deduplication state
    may cover only this client.
    """
    overflow: Overflow | None = None
    """What the store has trimmed from the queue."""
    unread: Sequence[int] = ()
    """The ascending offsets of the further messages, which did not fit into the read."""
    unread_shared: Sequence[int] = ()
    """Those of them that a share group has given to this member."""


@dataclass(frozen=True, slots=True)
class WaitingCounts:
    """The size of a `ClientBacklog`."""

    messages: int
    """Messages that need a PUBLISH. Those that only the log has count even if they have expired."""
    received: int
    """Messages that need only a PUBREL."""
    next_offset: int | None
    """Where to resume reading the log; None if the partition has no stored position."""


@dataclass(frozen=True, slots=True)
class StoreCounts:
    """Store totals for operators; approximate during writes."""

    clients: int
    """Clients with at least one stored message."""
    messages: int
    """Stored messages."""
    dropped: int
    """Cumulative count of messages dropped by the per-client limit."""


class Store(Protocol):
    """A store of persistent sessions."""

    drops: DropRanking
    """Whose messages this object has dropped, by the reasons of `SinkState.dropped`."""
    lost: Counter[str]
    """How many messages this object's writes have given up, by the same reasons. Each write replaces the counter."""

    @property
    def operations(self) -> int:
        """The number of Redis commands or SQL statements (one per parameter row) that this object has issued."""
        ...

    def check_requirements(self, *, writes: bool = True) -> None:
        """Raise `StoreUnavailableError` if the server is too old, or denies a command of the sink or of a reader."""
        ...

    def partition_position(self, partition: int) -> Position | None:
        """The stored position of a `tbmq.msg.persisted` partition, if any."""
        ...

    def write(self, partition: int, batch: PartitionBatch) -> int:
        """Write a batch and its position.

        After a failure, readers may see the batch's deletions early, as with `release`. A retry can have any end.
        Does nothing if the stored position already equals the end of the batch.

        Returns:
            The number of messages, trimmed by the per-client limit, that this batch settles as dropped.

        Raises:
            StalePositionError: The batch does not start at the stored position.
            StoreFullError: The batch adds messages, and there is no memory for them.
        """
        ...

    def release(self, partition: int, clients: Mapping[str, ClientChanges]) -> None:
        """Delete the messages that are `cleared` or `deleted` further on in the log; the position does not move.

        Works on a full store. Readers get the same backlog, since they apply the rest of the log themselves.
        The messages' bodies stay until a `sweep`.
        """
        ...

    def sweep(self, partition: int, *, is_thorough: bool = False) -> None:
        """Delete bodies (`sluicemq.stores.bodies`) that no message uses any more. It works on a full store.

        Each call checks a few hundred, unless it `is_thorough`. `drop_expired` checks all of them too.
        """
        ...

    def misconfiguration(self) -> str | None:
        """A server setting that can lose or reject messages, with its remedy; None if there is none."""
        ...

    def backlog(self, partition: int, client_id: str, max_bytes: int = sys.maxsize) -> ClientBacklog:
        """A client's queue within its TTL, with as many messages as fit, and the log position of that state."""
        return self.backlogs(partition, [client_id], max_bytes)[client_id]

    def backlogs(
        self, partition: int, client_ids: Sequence[str], max_bytes: int = PAGE_BYTES
    ) -> dict[str, ClientBacklog]:
        """The same for clients that share `max_bytes`, at nearly the cost of one. Ask for a few dozen at most."""
        ...

    def page(
        self, partition: int, client_id: str, start: int, max_bytes: int = PAGE_BYTES
    ) -> list[StoredMessage]:
        """A client's messages from an offset on, until they have `max_bytes` or the queue ends.

        It can include what `backlog` leaves out, so use only the messages at offsets that `backlog` has listed.
        """
        ...

    def overflows(self, partition: int) -> dict[str, Overflow]:
        """By client id, the overflows that a forwarder may be able to settle.

        Under a limit, those have unsettled, shared or spared messages. Without one, all their messages seem finished.
        """
        ...

    def waiting(self, partition: int, client_id: str) -> WaitingCounts:
        """Count what `backlog` would return and has not expired, and what its overflow owes, without fetching it."""
        ...

    def drop_expired(self, now: float | None = None) -> int:
        """Delete messages past their TTL, including those of idle clients, and return their count.

        `now` is in epoch seconds, and replaces the store's clock.
        """
        ...

    def expire_overflows(self, partition: int, below: int) -> int:
        """No longer owe the trimmed messages below an offset, which are past their TTL.

        Returns:
            The count of those whose whole overflow is that old. The others are counted when their client returns.
        """
        ...

    def counts(self) -> StoreCounts:
        """Store totals. Expensive: scans all clients."""
        ...

    def close(self) -> None:
        """Close the connections; the store cannot be used afterwards."""
        ...
