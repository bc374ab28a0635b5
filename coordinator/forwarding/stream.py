"""The forwarder's end of one node's stream: packs its clients' messages into numbered frames. No I/O."""

from __future__ import annotations

import secrets
from collections import OrderedDict
from collections.abc import Callable

from contracts.attachment_record import StreamUpdate
from contracts.link import messages
from contracts.link.forwarding import Delivery, Frame, Page
from coordinator.forwarding.attachment import Attachment

PAGE_BYTES = 256 << 10
FRAGMENT_BYTES = 512 << 10
"""Below Kafka's default record limit, so no message is too large for a downlink."""
_FIRST_PROBE, _PROBE_BACKOFF = (
    3.0,
    4,
)  # seconds after the last delivery, and the factor for each further probe


class Stream:
    """The attachments of one edge incarnation in one partition."""

    def __init__(self, partition: int, opening: StreamUpdate, now: float) -> None:
        self.node, self.boot, self.id = opening.node, opening.boot, opening.stream
        self.attachments: dict[str, Attachment] = {}
        self.due: OrderedDict[Attachment, None] = OrderedDict()
        """Those that the next pages cover, in turn."""
        self.next_request = 0
        self.heard_at = now
        self.probe_at = now + _FIRST_PROBE
        """When to send an empty page, which reveals to an idle edge that the last frames were lost."""
        self._probe_interval = _FIRST_PROBE
        self._partition, self._writer, self._next_frame = partition, secrets.randbits(63), 0

    def deliveries(self, reload: Callable[[Attachment], None], now: float) -> list[Delivery]:
        """The content of the next page."""
        self._probe_interval = _FIRST_PROBE if self.due else self._probe_interval * _PROBE_BACKOFF
        self.probe_at = now + self._probe_interval
        deliveries, room = [], PAGE_BYTES
        while self.due and room > 0:
            attachment, _ = self.due.popitem(last=False)
            delivery, room = attachment.delivery(room)
            deliveries.append(delivery)
            if attachment.can_send:
                self.due[attachment] = None
            elif attachment.claim_reload():
                reload(attachment)
        return deliveries

    def frame(self, page: Page | bytes, *, is_partial: bool = False) -> Frame:
        """The next frame."""
        self._next_frame += 1
        return Frame(
            self.boot, self._partition, self.id, self._next_frame - 1, self._writer, page, is_partial
        )

    def fragments(self, page: Page) -> list[Frame]:
        """The frames that carry a page through Kafka."""
        data = messages.encode(page)
        return [
            self.frame(data[at : at + FRAGMENT_BYTES], is_partial=at + FRAGMENT_BYTES < len(data))
            for at in range(0, len(data), FRAGMENT_BYTES)
        ]
