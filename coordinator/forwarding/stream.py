"""The forwarder's end of one node's stream: packs its clients' messages into numbered frames. No I/O."""

import secrets
from collections import OrderedDict
from collections.abc import Callable

from coordinator.forwarding.attachment import Attachment
from sluicemq.contracts.attachment_record import StreamUpdate
from sluicemq.contracts.link.forwarding import Frame, Page
from sluicemq.contracts.link.pages import PageWriter

PAGE_BYTES = 256 << 10
FRAGMENT_BYTES = 512 << 10
"""Below Kafka's default record limit, so no message is too large for a downlink."""
_FIRST_PROBE = 3.0  # seconds after the last delivery
_PROBE_BACKOFF = 4
_REPAIR_SECONDS = 30.0
"""For this long, a stream that its edge has reopened sends its payloads itself. An edge ignores the last pages of a
stream that it has given up, so two streams that rely on each other could keep failing in turn."""
# An idle edge gets the position once it is this old by both measures. That bounds the catch-up after a move.
_STALE_SECONDS, _STALE_OFFSETS = 30.0, 10_000


class Stream:
    """The attachments of one edge incarnation in one partition."""

    def __init__(
        self, partition: int, opening: StreamUpdate, now: float, pages: PageWriter, *, is_repair: bool
    ) -> None:
        """`is_repair` says that the edge has given up its previous stream, perhaps for a payload that it lacked."""
        self.node = opening.node
        self.incarnation = opening.boot
        self.id = opening.stream
        self.attachments: dict[str, Attachment] = {}
        self.due: OrderedDict[Attachment, int] = OrderedDict()
        """Those that the next pages cover, in turn, each with the cursor's position when it became due."""
        self.urgent: OrderedDict[Attachment, None] = OrderedDict()
        """Those of them that get half of each page, so that they do not wait for a whole broadcast."""
        self.pages = pages
        self._repaired_at = now + _REPAIR_SECONDS if is_repair else now
        self.next_request = 0
        self.heard_at = now
        self._sent_at = now
        self._sent_position = 0
        self._probe_interval = _FIRST_PROBE
        self._partition = partition
        self._writer = secrets.randbits(63)
        self._next_frame = 0

    def needs_probe(self, position: int, now: float) -> bool:
        """Whether to send even an empty page, which reveals lost frames and advances idle clients' positions."""
        idle = now - self._sent_at
        is_stale = idle >= _STALE_SECONDS and position - self._sent_position >= _STALE_OFFSETS
        return bool(self.attachments) and (is_stale or idle >= self._probe_interval)

    def page(
        self, position: int, sources: dict[int, int], read: Callable[[Attachment], None], now: float
    ) -> Page:
        """The next page. Attachments that have run empty behind the cursor are passed to `read`."""
        self._probe_interval = _FIRST_PROBE if self.due else self._probe_interval * _PROBE_BACKOFF
        self._sent_at = now
        self._sent_position = position
        if now >= self._repaired_at:
            self.pages.rely_on_other_streams()
        deliveries = []
        room = PAGE_BYTES
        while self.due and room > 0:
            attachment = next(iter(self.urgent if self.urgent and 2 * room > PAGE_BYTES else self.due))
            self.remove_due(attachment)
            delivery, room = attachment.delivery(room, self.pages)
            deliveries.append(delivery)
            if attachment.can_send:
                self.due[attachment] = position
            elif attachment.claim_read():
                read(attachment)
        return Page(position, sources, deliveries, next(iter(self.due.values()), position))

    def remove_due(self, attachment: Attachment) -> None:
        """Leave an attachment out of the next pages."""
        self.due.pop(attachment, None)
        self.urgent.pop(attachment, None)

    def frame(self, page: Page | bytes, *, is_partial: bool = False) -> Frame:
        """The next frame."""
        self._next_frame += 1
        return Frame(
            self.incarnation, self._partition, self.id, self._next_frame - 1, self._writer, page, is_partial
        )

    def fragments(self, page: Page) -> list[Frame]:
        """The frames that carry a page through Kafka."""
        data = self.pages.encode(page)
        return [
            self.frame(data[at : at + FRAGMENT_BYTES], is_partial=at + FRAGMENT_BYTES < len(data))
            for at in range(0, len(data), FRAGMENT_BYTES)
        ]
