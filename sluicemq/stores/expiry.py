"""When a stored message expires by its Message Expiry Interval [MQTT-3.3.2-5].

A store deletes an expired message only when its queue is over the limit. It does not know which were sent, and those
must be sent again even if they have expired [MQTT-4.4.0-1].
"""

from collections.abc import Sequence
from contextlib import suppress

from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.stores import stored_headers

SOON_MS = 30_000
"""A full queue drops messages that expire within this time before its oldest, so that a burst of short-lived messages
does not displace the others."""


def expires_at_ms(headers: Sequence[tuple[str, bytes | None]]) -> int | None:
    """None if a message does not expire, or has invalid headers."""
    fields = dict(reversed(headers))  # the first occurrence wins
    if h.MESSAGE_EXPIRY in fields:
        with suppress(RecordError):
            if published_at_ms := h.number(h.PUBLISHED_AT, fields.get(h.PUBLISHED_AT, b"0"), 1 << 53):
                return published_at_ms + 1_000 * h.number(
                    h.MESSAGE_EXPIRY, fields[h.MESSAGE_EXPIRY], 0xFFFF_FFFF
                )
    return None


def stored_expires_at_ms(headers_text: str) -> int | None:
    """The same for stored headers, which may be damaged."""
    if h.MESSAGE_EXPIRY in headers_text:
        with suppress(ValueError, TypeError, AttributeError):
            return expires_at_ms(stored_headers.decode(headers_text))
    return None
