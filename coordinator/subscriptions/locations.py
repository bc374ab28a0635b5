"""The node that each subscription names. A tombstone has only a key, so this is how its node is found."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from sluicemq.contracts.subscription_record import NO_STAMP, Stamp

_BUCKETS = 1 << 16
_END, _AT = b"\xff", b"\xfe"  # neither occurs in UTF-8
_UNKNOWN = (b"", b"", b"")


class Location(NamedTuple):
    """Where the log places a subscription whose client is not marked offline."""

    node: str
    is_clean: bool
    bypasses_log: bool = False
    """Whether it is a persistent session's at QoS 0, which gets QoS 1 and 2 messages by the downlink."""
    is_application: bool = False


class Locations:
    """A map from UTF-8 record keys to locations. The event loop changes it; any thread may call `get`.

    It can cover the whole cluster, so it avoids an object per entry, which would triple its size. Each hash bucket is
    one immutable string: `_END`, then for each entry the key, `_AT`, the checksum of the record's value, `_AT`, its
    stamp, `_AT`, the location's number and `_END`.
    """

    def __init__(self) -> None:
        self._buckets = [_END] * _BUCKETS
        self._numbers: dict[Location, bytes] = {}
        self._locations: dict[bytes, Location] = {}
        self._occupied: dict[bytes, bytearray] = {}  # by number: a bit for each bucket that has the location

    def get(self, key: bytes) -> Location | None:
        """A subscription's location. The key may be any bytes."""
        return self._locations.get(self._entry(key)[2])

    def has(self, key: bytes, node: str, checksum: int) -> bool:
        """Whether a subscription is at a node, and its record's value has this checksum."""
        found, _, number = self._entry(key)
        return found == b"%x" % checksum and self._locations[number].node == node

    def stamp(self, key: bytes) -> Stamp:
        """That of a subscription's record."""
        granted_at, _, sequence = self._entry(key)[1].partition(b":")
        return Stamp(int(granted_at, 16), int(sequence, 16)) if granted_at else NO_STAMP

    def replace(
        self, key: bytes, location: Location | None, checksum: int = 0, stamp: Stamp = NO_STAMP
    ) -> Location | None:
        """Set or delete a subscription's location; returns the previous one."""
        index = hash(key) % _BUCKETS
        previous = None
        bucket, found, rest = self._buckets[index].partition(_END + key + _AT)
        if found:
            entry, _, rest = rest.partition(_END)
            number = entry.rpartition(_AT)[2]
            bucket = bucket + _END + rest
            previous = self._locations[number]
            if bucket.find(_AT + number + _END) < 0:
                self._occupied[number][index // 8] &= ~(1 << index % 8)
        if location is not None:
            number = self._numbers.get(location) or self._register(location)
            bucket += _AT.join((key, b"%x" % checksum, b"%x:%x" % stamp, number)) + _END
            self._occupied[number][index // 8] |= 1 << index % 8
        self._buckets[index] = bucket
        return previous

    def keys_at(self, location: Location) -> Iterator[bytes]:
        """The subscriptions at one location, without a full scan. The map may change during the iteration."""
        number = self._numbers.get(location, b"")
        for byte, bits in enumerate(self._occupied.get(number, b"")):
            for index in range(8 * byte, 8 * byte + bits.bit_length()):
                for before in self._buckets[index].split(_AT + number + _END)[:-1]:
                    yield before.rpartition(_END)[2].partition(_AT)[0]

    def _entry(self, key: bytes) -> Sequence[bytes]:
        """The checksum, the stamp and the location's number; all are empty for an unknown key."""
        if _END in key or _AT in key:
            return _UNKNOWN
        rest = self._buckets[hash(key) % _BUCKETS].partition(_END + key + _AT)[2]
        return rest.partition(_END)[0].split(_AT) if rest else _UNKNOWN

    def _register(self, location: Location) -> bytes:
        number = self._numbers[location] = b"%x" % len(self._numbers)
        self._locations[number] = location
        self._occupied[number] = bytearray(_BUCKETS // 8 + 1)
        return number
