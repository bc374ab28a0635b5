"""Bodies: the payloads and header texts that several stored messages of a partition share (I25). No I/O.

A body is named by its digest, so a replay, a retained copy or a restore finds the one that is there. Nothing counts its
users, because a failed write would leave that count wrong. Instead, `Store.sweep` deletes those that have none.
"""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from sluicemq.contracts.persisted_log import PartitionBatch, is_shared
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.shared_payloads import digest_of
from sluicemq.stores import stored_headers
from sluicemq.stores.expiry import expires_at_ms
from sluicemq.stores.port import StoredMessage


class Entry(NamedTuple):
    """One client's stored message. A part that has a hexadecimal digest is empty here."""

    headers: str
    value: bytes
    headers_digest: str | None = None
    value_digest: str | None = None
    body_bytes: int | None = None

    @property
    def digests(self) -> list[str]:
        """The digests of its bodies."""
        return [digest for digest in (self.headers_digest, self.value_digest) if digest]

    def message(self, offset: int, bodies: Mapping[str, bytes]) -> StoredMessage:
        """The whole message; raises `KeyError` if a body is missing."""
        headers = bodies[self.headers_digest].decode() if self.headers_digest else self.headers
        if not self.value_digest:
            return StoredMessage(offset, self.value, headers)
        return StoredMessage(offset, bodies[self.value_digest], headers, bytes.fromhex(self.value_digest))


class Entries:
    """The messages of a batch as a store keeps them. It shares what is large, and from a list or repeated."""

    def __init__(self, batch: PartitionBatch) -> None:
        self._headers: dict[int, tuple[str, int | None]] = {}
        """The text and the expiry, by the `id` of the headers, which the recipients of a list share."""
        self._uses = Counter[str | bytes]()
        self._digests: dict[str | bytes, str] = {}
        self.bodies: dict[str, bytes] = {}
        """By digest, those that the results of `of` refer to."""
        for message in (message for changes in batch.clients.values() for message in changes.added.values()):
            if (key := id(message.headers)) not in self._headers:
                self._headers[key] = stored_headers.encode(message.headers), expires_at_ms(message.headers)
            for part in (self._headers[key][0], message.value):
                if len(part) >= batch.smallest_body:
                    self._uses[part] += 1 + message.is_listed

    def of(self, message: Message) -> tuple[Entry, int | None]:
        """A message's entry, and when it expires."""
        (headers, expires_at) = self._headers[id(message.headers)]
        value = message.value
        if not self._uses:
            return Entry(headers, value), expires_at
        # Trimming searches the entries for the headers of share groups.
        digests = None if is_shared(message) else self._share(headers), self._share(value)
        size = sum(len(self.bodies[digest]) for digest in digests if digest)
        return Entry(
            "" if digests[0] else headers, b"" if digests[1] else value, *digests, size or None
        ), expires_at

    def _share(self, part: str | bytes) -> str | None:
        if part not in self._digests and self._uses[part] > 1:
            body = part.encode() if isinstance(part, str) else part
            digest = self._digests[part] = digest_of(body).hex()
            self.bodies[digest] = body
        return self._digests.get(part)
