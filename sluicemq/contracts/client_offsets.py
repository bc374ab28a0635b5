"""One client's deduplication state, which is small enough to travel with its connection.

It maps each source partition to the offset up to which a router's records for that client are duplicates.
"""

from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.shared_record import is_of_dispatcher


def client_offsets(repeats: Repeats, client_id: str) -> dict[int, int]:
    """A client's part of its partition's state."""
    return {
        source: offset if repeats.has_highest(source, client_id) else offset - 1
        for source, offset in repeats.highest.items()
        if not is_of_dispatcher(source)
    }


def advance_offsets(deduplication: dict[int, int], message: Message) -> bool:
    """Add the client's next message; False if it is a duplicate."""
    source = message.source_partition
    if message.is_shared or is_of_dispatcher(source):
        return True  # only routers write duplicates
    if message.source_offset <= deduplication.get(source, -1):
        return False
    deduplication[source] = message.source_offset
    return True


def rewind_offsets(deduplication: dict[int, int], message: Message) -> None:
    """Take back the client's last message, so that it is no duplicate when the log is read from there again."""
    if not message.is_shared and not is_of_dispatcher(message.source_partition):
        deduplication[message.source_partition] = message.source_offset - 1
