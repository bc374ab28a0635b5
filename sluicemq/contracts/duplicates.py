"""How the persisted log comes to say which of its records are the router's duplicates. No I/O.

`Repeats` finds a duplicate only if it has followed the log from before the original. A search for a queue's trimmed
messages begins anywhere, and retention may have deleted the original. So the forwarder, which does follow the log,
*flags* duplicates with a `duplicates` event. That comes after them, so the log has it for as long as it has them.

Until the event, their offsets are part of each reader's position. A search therefore gets those from the store, and so
does the next forwarder, which flags what this one has left. The store has about the last second's, and none by client.
"""

from base64 import b64decode, b64encode
from collections.abc import Iterable, Iterator, Sequence
from itertools import batched

import msgspec
from pyroaring import BitMap64

from sluicemq.contracts.persisted_record import Event, EventKind, encode_event, encode_key, encode_list_key
from sluicemq.formats.headers import Headers

ALL_CLIENTS = "$member/*"
"""In an event's key, it stands for all recipients of the flagged records. No client or member's queue has this id."""

_EVERYONE = frozenset({ALL_CLIENTS})
_PER_EVENT = 20_000  # offsets, which take 400 KB at most
_STORED = msgspec.json.Decoder(list[tuple[frozenset[str], str]])


class UnflaggedDuplicates:
    """Those of one partition. A list record can be a duplicate for only some of its recipients."""

    def __init__(self, stored: str = "") -> None:
        """`stored` is from `to_json`."""
        self._offsets: dict[frozenset[str], BitMap64] = {
            clients: BitMap64.deserialize(b64decode(bitmap))
            for clients, bitmap in _STORED.decode(stored or "[]")
        }
        """By the clients for which they are duplicates. No bitmap is empty."""

    @property
    def oldest(self) -> int | None:
        """The lowest offset; None if all duplicates are flagged."""
        return min((offsets.min() for offsets in self._offsets.values()), default=None)

    def add(self, offsets: Sequence[int], clients: frozenset[str] = _EVERYONE) -> None:
        """These records are duplicates, by default for all their recipients."""
        if not offsets:
            return
        if clients not in self._offsets:
            self._offsets[clients] = BitMap64()
        self._offsets[clients].update(offsets)

    def add_list(self, offset: int, recipients: frozenset[str], new: frozenset[str]) -> None:
        """A record is a duplicate for its recipients, except those to which it is `new`."""
        if len(new) < len(recipients):
            self.add([offset], recipients - new if new else _EVERYONE)

    def flagged(self, client_ids: Iterable[str], event: Event) -> None:
        """Take a `duplicates` event, and the clients in its key."""
        clients = frozenset(client_ids)
        if rest := self._offsets.pop(clients, BitMap64()) - BitMap64(event.offsets):
            self._offsets[clients] = rest

    def of(self, client_id: str) -> BitMap64:
        """The offsets at which a message for this client would be a duplicate."""
        found = BitMap64()
        for clients, offsets in self._offsets.items():
            if client_id in clients or clients == _EVERYONE:
                found |= offsets
        return found

    def events(self) -> Iterator[tuple[bytes, bytes, Headers]]:
        """The key, value and headers of the records that flag them all. They must be written to this partition."""
        for clients, offsets in self._offsets.items():
            key = encode_list_key(map(encode_key, sorted(clients)), salt=0)
            for some in batched(offsets, _PER_EVENT, strict=False):
                yield key, *encode_event(EventKind.DUPLICATES, some)

    def to_json(self) -> str:
        """[[clients, their offsets as a Roaring bitmap in Base64], ...], or empty. Equal states give equal text."""
        entries = [
            (sorted(clients), b64encode(at.serialize()).decode()) for clients, at in self._offsets.items()
        ]
        return msgspec.json.encode(sorted(entries)).decode() if entries else ""
