"""The encoding of wills, which the session owner stores until they are published or discarded.

A will is carried in record headers, both in the `connect` event and in `tbmq.client.session`. Headers need no escaping,
so a will is barely larger than in its packet and fits wherever a publish fits.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain

from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import WILL as WILL

_TOPIC, _DELAY, _PAYLOAD = "will-topic", "will-delay", "will-payload"
_UINT32 = 0xFFFF_FFFF


@dataclass(frozen=True, slots=True)
class Will:
    """A client's Will Message."""

    topic: str
    payload: bytes
    headers: tuple[tuple[str, bytes], ...] = ()
    """The publish record's headers, except `published-at`, `will` and `routes`, which are added on publication."""
    delay: int = 0
    """The Will Delay Interval in seconds. The end of the session cuts it short."""

    @property
    def qos(self) -> int:
        """0, 1 or 2."""
        return h.number(h.QOS, h.first(self.headers, h.QOS) or b"0", 2)

    @property
    def size(self) -> int:
        """Its approximate size in a record, in bytes."""
        return len(self.topic) + len(self.payload) + sum(map(len, chain.from_iterable(self.headers)))

    def published(self, connection: str, now_ms: int) -> h.Headers:
        """The headers of its publish record. The message expiry starts now (§3.1.3.2.4)."""
        found: h.Headers = []
        for name, value in self.headers:
            found.append((name, value))
            if name == h.MESSAGE_EXPIRY:
                found.append((h.PUBLISHED_AT, str(now_ms).encode()))
        return [*found, will_header(connection)]


def will_header(connection: str) -> tuple[str, bytes]:
    """The header that marks a publish as this connection's will."""
    return (WILL, connection.encode())


def encode(will: Will) -> h.Headers:
    """The headers that embed a will in another record."""
    return [
        (_TOPIC, will.topic.encode()),
        (_DELAY, str(will.delay).encode()),
        (_PAYLOAD, will.payload),
        *will.headers,
    ]


def decode(headers: Sequence[tuple[str, bytes | None]]) -> Will | None:
    """Read the will in a record's headers; None where there is none.

    Raises:
        RecordError: They are malformed.
    """
    if not headers or headers[0][0] != _TOPIC:
        return None
    if [name for name, _ in headers[:3]] != [_TOPIC, _DELAY, _PAYLOAD]:
        raise RecordError("a will's headers do not begin with will-topic, will-delay, will-payload")
    (_, topic), (_, delay), (_, payload) = headers[:3]
    return Will(
        h.text(_TOPIC, topic),
        payload or b"",
        tuple((name, value or b"") for name, value in headers[3:]),
        h.number(_DELAY, delay, _UINT32),
    )
