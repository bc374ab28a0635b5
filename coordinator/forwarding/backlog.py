"""The queue under one key of the persisted log: all its offsets, and only its first messages (I24). No I/O."""

import logging
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import accumulate, pairwise, takewhile
from typing import Annotated

import msgspec
from pyroaring import BitMap64

from sluicemq.contracts import persisted_record
from sluicemq.contracts.persisted_log import is_shared
from sluicemq.contracts.persisted_record import Event, EventKind, Message, encode_key
from sluicemq.formats.errors import RecordError
from sluicemq.stores.port import ClientBacklog, StoredMessage

log = logging.getLogger(__name__)

_MOST_ENCODED = 50_000  # offsets; at up to nine bytes each, they fit into an edge's request
_GAPS = msgspec.msgpack.Decoder(list[Annotated[int, msgspec.Meta(ge=0)]])


@dataclass(slots=True)
class Room:
    """The bytes that the backlogs of one read may still keep of the log's messages."""

    size: int


class Backlog:
    """The store's part, to which `take` applies the rest of the log by the rules of `contracts.persisted_log`."""

    def __init__(self, key: str, stored: ClientBacklog, room: Room) -> None:
        self.position = stored.position
        self.begin = stored.position.next_offset if stored.position else 0
        """Where the log continues the store's part."""
        self._messages = {message.offset: message for message in decode_stored(key, stored.messages)}
        self._room = room
        self.offsets = BitMap64((*self._messages, *stored.unread))
        """The offsets of the messages that need a PUBLISH."""
        self.shared = BitMap64(
            (*(at for at, message in self._messages.items() if is_shared(message)), *stored.unread_shared)
        )
        """Those of them that come from a share group."""
        self.received = set(stored.received)
        """The offsets that need only a PUBREL."""
        self.deduplication: dict[int, int] = {}
        """Set by the reader of the log (`sluicemq.contracts.client_offsets`)."""
        self.is_cleared = False
        """Whether the store's part belonged to a session that has ended."""

    def take(self, record: Message | Event) -> None:
        """Apply the key's next record, which is no duplicate."""
        if isinstance(record, Message):
            self._add(record)
        elif record.kind is EventKind.ACKED:
            self._remove(record.offsets)
            self.received.difference_update(record.offsets)
        elif record.kind is EventKind.RECEIVED:
            self._remove(record.offsets)
            self.received.update(record.offsets)
        elif record.kind is EventKind.CLEARED:
            self._remove(list(self.offsets))
            self.received = {at for at in self.received if at >= record.offset}
            self.is_cleared = True
        elif record.kind is EventKind.TRIMMED:
            self._remove([at for at in self.offsets - self.shared if at < record.offsets[0]])

    def first_messages(self) -> list[Message]:
        """Those at its first offsets, as far as they are in memory."""
        return [self._messages[at] for at in takewhile(self._messages.__contains__, self.offsets)]

    def _add(self, message: Message) -> None:
        self.offsets.add(message.offset)
        if is_shared(message):
            self.shared.add(message.offset)
        if (size := message.memory_bytes) <= self._room.size:
            self._room.size -= size
            self._messages[message.offset] = message

    def _remove(self, offsets: Iterable[int]) -> None:
        for offset in offsets:
            self.offsets.discard(offset)
            self.shared.discard(offset)
            if (message := self._messages.pop(offset, None)) is not None:
                self._room.size += message.memory_bytes


def decode_stored(key: str, stored: Iterable[StoredMessage]) -> Iterator[Message]:
    """Decode a queue's messages, skipping damaged ones."""
    for entry in stored:
        try:
            record = persisted_record.decode(entry.offset, encode_key(key), entry.value, entry.headers)
        except (RecordError, ValueError, TypeError, AttributeError) as error:  # also damaged header JSON
            log.warning("Skipping stored message %s: %s", entry.offset, error)
            continue
        if isinstance(record, Message):
            yield persisted_record.with_digest(record, entry.digest)


def encode_offsets(offsets: BitMap64) -> bytes:
    """For `BacklogSummary.offsets`: the gaps between them, in MessagePack. Empty if there are too many."""
    if len(offsets) > _MOST_ENCODED:
        return b""
    return msgspec.msgpack.encode([later - earlier for earlier, later in pairwise((0, *offsets))])


def decode_offsets(encoded: bytes, wanted: range) -> BitMap64 | None:
    """Those within a range; None if they are missing or damaged."""
    try:
        return BitMap64([at for at in accumulate(_GAPS.decode(encoded)) if at in wanted])
    except msgspec.DecodeError:
        return None
