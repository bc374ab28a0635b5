"""The latest records of one partition of `tbmq.msg.persisted`, by client. No I/O.

A backlog is the store's part and the log's after it. Reading the latter from Kafka decodes every client's records.
So records stay for as long as there is room, however far behind the sink is.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from operator import attrgetter

import msgspec

from sluicemq.contracts.persisted_record import Event, Message, memory_of

MAX_BYTES = 16 << 20
"""For all partitions together."""
CLIENT_BYTES = 150
"""For a client id in a set."""
_LIST_BYTES = 10_000  # charged at least, because each load looks into every distinct list
_LARGEST_PACKED = 8_192  # bytes of memory; a larger message is mostly content, which a copy would double
_PACKED_BYTES = 60  # beside a packed message's own bytes
_pack, _unpack = msgspec.msgpack.Encoder().encode_into, msgspec.msgpack.Decoder(Message).decode


@dataclass(frozen=True, slots=True)
class Broadcast:
    """A list record's message, and its recipients."""

    message: Message
    clients: frozenset[str]


@dataclass
class _Half:
    by_client: defaultdict[str, list[Message | Event | bytes]] = field(
        default_factory=lambda: defaultdict(list)
    )
    by_list: dict[frozenset[str], list[Message]] = field(default_factory=dict)


class RecentRecords:
    """It gets what the cursor has read, so without duplicates. The older of two halves is dropped as a whole."""

    def __init__(self, start: int, max_bytes: int) -> None:
        self.start = start
        """It has every record from this offset up to the cursor."""
        self._older = _Half()
        self._newer = _Half()
        self._newer_start = start
        self._room = self._half = max_bytes // 2
        self._packing = bytearray()  # `encode` would leave up to half of each result's memory unused

    def add(self, records: Sequence[Message | Event]) -> None:
        """Take the next record, for each of its clients.

        A small message is kept packed. Decoded, it is some thirty objects with five times its size, and Python
        seldom returns the memory of many small objects to the system.
        """
        first = records[0]
        if isinstance(first, Message) and len(records) == 1 and first.memory_bytes <= _LARGEST_PACKED:
            _pack(first, self._packing)
            self._newer.by_client[first.client_id].append(bytes(self._packing))
            self._charge(len(self._packing) + _PACKED_BYTES, first.offset)
            return
        for record in records:
            self._newer.by_client[record.client_id].append(record)
        self._charge(memory_of(records), first.offset)

    def add_broadcast(self, broadcast: Broadcast) -> None:
        """The same without any work for each client."""
        if not broadcast.clients:
            return
        messages = self._newer.by_list.setdefault(broadcast.clients, [])
        size = 0 if messages else max(CLIENT_BYTES * len(broadcast.clients), _LIST_BYTES)
        messages.append(broadcast.message)
        self._charge(size + broadcast.message.memory_bytes, broadcast.message.offset)

    def of(self, client_id: str) -> list[Message | Event]:
        """A new list of one client's records."""
        found: list[Message | Event] = []
        for half in (self._older, self._newer):
            found += map(_unpacked, half.by_client.get(client_id, ()))
            found += (
                record for clients, some in half.by_list.items() if client_id in clients for record in some
            )
        return sorted(found, key=attrgetter("offset"))

    def _charge(self, size: int, offset: int) -> None:
        self._room -= size
        if self._room < 0:
            self._older = self._newer
            self._newer = _Half()
            self._room = self._half
            self.start = self._newer_start
            self._newer_start = offset + 1


def _unpacked(record: Message | Event | bytes) -> Message | Event:
    return _unpack(record) if isinstance(record, bytes) else record
