"""Encodes pages so that an edge's link carries a broadcast once, not once for each recipient or stream (I25). No I/O.

A page has a list record's message once. Recipients that are slower or connect later get other pages, so an edge also
keeps the latest large payloads, for all its streams. A coordinator writes all of them to one Kafka partition, so a page
can refer to a payload that another stream has carried. If the edge lacks it after all, it opens a new stream, which
sends that payload again.
"""

from msgspec.structs import replace

from sluicemq.contracts.link import messages
from sluicemq.contracts.link.forwarding import Delivery, Page
from sluicemq.contracts.persisted_record import MESSAGE_BYTES, Message
from sluicemq.contracts.shared_payloads import RecentlyUsed, digest_of
from sluicemq.formats.errors import RecordError

_ENCODING_BYTES = 135  # per message: field names and numbers
_REFERENCE_BYTES = 500  # it takes one or two, but a page should also take only a few milliseconds
_SHARED_DISCOUNT = 16  # or a large message would fill each page before its second recipient
_SMALLEST_SINGLE = 4 << 10  # a smaller payload for one client is not worth a place in the edge's cache
_SMALLEST_CHARGE = 16 << 10  # so that a forwarder remembers only about a thousand payloads for each edge
_MAX_CACHE = 256 << 20  # whatever an edge reports


class PageWriter:
    """The forwarder's end of one stream. For each page, call `add` with its messages, then `encode` or `reset`."""

    def __init__(self, sent_to_edge: RecentlyUsed[bool] | None = None) -> None:
        """All streams to a remote edge share `sent_to_edge`."""
        self._sent = RecentlyUsed[bool](0)
        self._sent_to_edge = sent_to_edge
        self._indexes: dict[int, int] = {}
        """By the `id` of a message's headers."""
        self._shared: list[tuple[Message, int | None]] = []
        self._payloads: dict[bytes, bytes] = {}

    def use_cache(self, size: int) -> None:
        """Take `Attach.payload_cache`. Half is left to other coordinators, which mostly carry the same payloads."""
        self._sent.max_bytes = min(size, _MAX_CACHE) // 2

    def rely_on_other_streams(self) -> None:
        """From now on, refer to the payloads that any stream has carried to the edge."""
        if self._sent_to_edge is not None and self._sent.max_bytes:
            self._sent_to_edge.max_bytes = self._sent.max_bytes
            self._sent = self._sent_to_edge

    def add(self, message: Message, at_ms: int | None) -> int:
        """Returns how much of the page a message takes."""
        if id(message.headers) in self._indexes:
            return _REFERENCE_BYTES
        size = message.memory_bytes - MESSAGE_BYTES
        digest = self._digest_of(message)
        if not (digest or message.is_listed):
            return _ENCODING_BYTES + size
        if digest:
            if digest in self._payloads or self._sent.get(digest):
                size -= len(message.value)
            else:
                self._payloads[digest] = message.value
            self._sent.use(digest, True, max(len(message.value), _SMALLEST_CHARGE))
        self._indexes[id(message.headers)] = len(self._shared)
        self._shared.append((replace(message, value=b"", digest=digest) if digest else message, at_ms))
        # Only a message that several clients share may exceed the page.
        is_shared = message.is_listed or message.digest
        return _ENCODING_BYTES + (size // _SHARED_DISCOUNT if is_shared else size)

    def _digest_of(self, message: Message) -> bytes:
        """A broadcast's only recipient in a partition gets a record of its own, which has no digest yet."""
        if message.digest or self._sent_to_edge is None or len(message.value) < _SMALLEST_SINGLE:
            return message.digest
        return digest_of(message.value)

    def encode(self, page: Page) -> bytes:
        """End a page that goes through Kafka."""
        if self._shared:
            deliveries = list(map(self._with_references, page.deliveries))
            page = replace(page, deliveries=deliveries, shared=self._shared, payloads=self._payloads)
        self.reset()
        return messages.encode(page)

    def reset(self) -> None:
        """End a page that stays in this process."""
        self._indexes = {}
        self._shared = []
        self._payloads = {}

    def _with_references(self, delivery: Delivery) -> Delivery:
        own = []
        references = []
        for entry in delivery.messages:
            if (index := self._indexes.get(id(entry[0].headers))) is None:
                own.append(entry)
            else:
                references.append(index)
        return replace(delivery, messages=own, references=tuple(references))


def decode_page(data: bytes, cache: RecentlyUsed[bytes]) -> Page:
    """The page as it was before `PageWriter.encode`, with one message for all recipients of a list.

    Args:
        data: The encoded page.
        cache: The edge's payloads, from all its streams.

    Raises:
        RecordError: It is malformed, or the cache no longer has one of its payloads.
    """
    page = messages.decode(Page, data)
    if not page.shared:
        return page
    shared = [(_with_payload(message, page, cache), at_ms) for message, at_ms in page.shared]
    for message, _ in shared:  # afterwards, because this evicts others
        if message.digest:
            cache.use(message.digest, message.value, len(message.value))
    for delivery in page.deliveries:
        is_mixed = bool(delivery.messages)
        try:
            delivery.messages.extend(map(shared.__getitem__, delivery.references))
        except IndexError:
            raise RecordError("a page refers to a message that it does not have") from None
        if is_mixed:
            delivery.messages.sort(key=lambda entry: entry[0].offset)
    return page


def _with_payload(message: Message, page: Page, cache: RecentlyUsed[bytes]) -> Message:
    if not message.digest:
        return message
    if (payload := cache.get(message.digest) or page.payloads.get(message.digest)) is None:
        raise RecordError("a page refers to a payload that this node no longer has")
    return replace(message, value=payload)
