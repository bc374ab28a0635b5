"""The data representations of section 1.5: integers, strings, binary data.

Reading goes through a ``PacketCursor`` over the body of one packet; every fault is a ``RemoteProtocolError``.
Writing goes through the ``encode_*`` functions; a value that does not fit is a ``LocalProtocolError``.
"""

from edge.mqtt.errors import LocalProtocolError, malformed
from edge.mqtt.protocol import MAXIMUM_REMAINING_LENGTH
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import validate_topic

_MAXIMUM_LENGTH = 0xFFFF
"""Strings and binary data carry a length of two bytes."""


class PacketCursor:
    """A reading position in the body of one packet.

    Args:
        data: The body, that is, the packet without its fixed header.
        at: Where to start.
        end: Where to stop; the end of ``data`` by default.
    """

    __slots__ = ("at", "data", "end")

    def __init__(self, data: bytes, at: int = 0, end: int | None = None) -> None:
        self.data = data
        self.at = at
        self.end = len(data) if end is None else end

    @property
    def remaining(self) -> int:
        """How many bytes are left."""
        return self.end - self.at

    def take(self, count: int) -> bytes:
        """The next ``count`` bytes."""
        start = self.at
        stop = self.at + count
        if stop > self.end:
            raise malformed("the packet ends in the middle of a field")
        self.at = stop
        return self.data[start:stop]

    def byte(self) -> int:
        """One byte."""
        if self.at >= self.end:
            raise malformed("the packet ends in the middle of a field")
        self.at += 1
        return self.data[self.at - 1]

    def two_byte(self) -> int:
        """A Two Byte Integer, big-endian."""
        return int.from_bytes(self.take(2), "big")

    def four_byte(self) -> int:
        """A Four Byte Integer, big-endian."""
        return int.from_bytes(self.take(4), "big")

    def variable(self) -> int:
        """A Variable Byte Integer, in the fewest bytes possible [MQTT-1.5.5-1]."""
        if (value := self.byte()) < 0x80:
            return value
        value &= 0x7F
        for shift in (7, 14, 21):
            byte = self.byte()
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                if byte == 0:
                    raise malformed("a variable byte integer is not minimally encoded")
                return value
        raise malformed("a variable byte integer is longer than four bytes")

    def binary(self) -> bytes:
        """Binary Data: a length of two bytes, then that many bytes."""
        data = self.data
        start = self.at + 2
        if start > self.end or (stop := start + (data[start - 2] << 8 | data[start - 1])) > self.end:
            raise malformed("the packet ends in the middle of a field")
        self.at = stop
        return data[start:stop]

    def string(self) -> str:
        """A UTF-8 Encoded String."""
        return decode_string(self.binary())

    def string_pair(self) -> tuple[str, str]:
        """A UTF-8 String Pair."""
        return decode_string(self.binary()), decode_string(self.binary())

    def finish(self) -> None:
        """Check that nothing is left."""
        if self.at != self.end:
            raise malformed(f"{self.remaining} bytes are left over at the end of the packet")


def decode_string(data: bytes) -> str:
    """Text from UTF-8, well formed, without U+0000 and without surrogates; a BOM is kept [MQTT-1.5.4-3]."""
    if 0 in data:
        raise malformed("a string contains U+0000")  # [MQTT-1.5.4-2]
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError:
        raise malformed("a string is not well-formed UTF-8") from None  # [MQTT-1.5.4-1]


def encode_byte(value: int) -> bytes:
    """One byte."""
    return _fixed(value, 1)


def encode_two_byte(value: int) -> bytes:
    """A Two Byte Integer."""
    return _fixed(value, 2)


def encode_four_byte(value: int) -> bytes:
    """A Four Byte Integer."""
    return _fixed(value, 4)


def _fixed(value: int, size: int) -> bytes:
    try:
        return int(value).to_bytes(size, "big")
    except OverflowError:
        raise LocalProtocolError(f"{value} does not fit in {size} bytes") from None


def encode_variable(value: int) -> bytes:
    """A Variable Byte Integer, 0 to 268,435,455."""
    if 0 <= value < 0x80:
        return value.to_bytes()
    if 0x80 <= value < 0x4000:
        return ((value & 0x7F | 0x80) << 8 | value >> 7).to_bytes(2)
    if not 0 <= value <= MAXIMUM_REMAINING_LENGTH:
        raise LocalProtocolError(f"{value} is outside of a variable byte integer's range")
    encoded = bytearray()
    while value >= 0x80:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def encode_binary(value: bytes) -> bytes:
    """Binary Data of at most 65,535 bytes."""
    if len(value) > _MAXIMUM_LENGTH:
        raise LocalProtocolError(f"{len(value)} bytes are more than a field of 65,535 can hold")
    return len(value).to_bytes(2, "big") + value


def encode_string(value: str) -> bytes:
    """A UTF-8 Encoded String of at most 65,535 bytes."""
    if "\0" in value:
        raise LocalProtocolError("a string must not contain U+0000")
    try:
        return encode_binary(value.encode("utf-8"))
    except UnicodeEncodeError:
        raise LocalProtocolError("a string must not contain surrogates") from None


def encode_topic(topic: str) -> bytes:
    """A topic name; raises ``LocalProtocolError`` if it is invalid."""
    try:
        validate_topic(topic)
    except TopicError as error:
        raise LocalProtocolError(str(error)) from None
    return encode_string(topic)


def encode_string_pair(value: tuple[str, str]) -> bytes:
    """A UTF-8 String Pair."""
    return encode_string(value[0]) + encode_string(value[1])
