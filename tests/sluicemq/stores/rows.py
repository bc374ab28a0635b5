"""Records and batches with only what matters to a test."""

from collections.abc import Sequence

from sluicemq.contracts.persisted_log import PartitionBatch, PartitionFold
from sluicemq.contracts.persisted_record import Event, EventKind, Message
from sluicemq.stores import Store

HEADERS = (("client-id", b"p"), ("qos", b"1"), ("topic", b"t"), ("id", b"0:1"), ("filter", b"f"))


def message(
    offset: int,
    client_id: str = "a",
    value: bytes | None = None,
    headers: Sequence[tuple[str, bytes | None]] = HEADERS,
) -> Message:
    """A message with a unique source offset, so that it is not a duplicate."""
    return Message(
        offset, client_id, 0, offset, "t", "f", b"%d" % offset if value is None else value, headers
    )


def acked(offset: int, *offsets: int, client_id: str = "a") -> Event:
    return Event(offset, client_id, EventKind.ACKED, offsets)


def received(offset: int, *offsets: int, client_id: str = "a") -> Event:
    return Event(offset, client_id, EventKind.RECEIVED, offsets)


def cleared(offset: int, client_id: str = "a") -> Event:
    return Event(offset, client_id, EventKind.CLEARED)


def batch_for(store: Store, *records: Message | Event, partition: int = 0) -> PartitionBatch:
    """Fold records from the stored position."""
    fold = PartitionFold(store.partition_position(partition))
    for record in records:
        fold.take(record)
    return fold.batch()


def write(store: Store, *records: Message | Event, partition: int = 0) -> int:
    """Fold and write; how many messages that has settled as dropped."""
    return store.write(partition, batch_for(store, *records, partition=partition))


def drop(store: Store, client_id: str = "a") -> int:
    """Give up a client's overflow, if any, as a forwarder does; how many messages that drops."""
    backlog = store.backlog(0, client_id)
    if backlog.overflow is None:
        return 0
    return write(
        store, Event(backlog.position.next_offset, client_id, EventKind.DROPPED, backlog.overflow.mark)
    )


def offsets(store: Store, client_id: str = "a", partition: int = 0) -> list[int]:
    """A client's backlog."""
    return [message.offset for message in store.backlog(partition, client_id).messages]
