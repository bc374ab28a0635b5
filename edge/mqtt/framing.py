"""Splits a byte stream into packets without decoding them.

Memory grows with the bytes received, never with an announced length. An invalid first byte, a five-byte length and a
length above the limit are rejected immediately.
"""

from edge.mqtt.errors import PacketTooLargeError, malformed
from edge.mqtt.protocol import ProtocolVersion

_FIXED_FLAGS = (
    0x10,
    0x20,
    0x40,
    0x50,
    0x62,
    0x70,
    0x82,
    0x90,
    0xA2,
    0xB0,
    0xC0,
    0xD0,
    0xE0,
)  # [MQTT-2.1.3-1]
_PUBLISH_FLAGS = (0x30, 0x31, 0x32, 0x33, 0x34, 0x35, 0x3A, 0x3B, 0x3C, 0x3D)
"""QoS 3 is malformed [MQTT-3.3.1-4]; DUP needs a QoS above 0 [MQTT-3.3.1-2]."""
_REPEATED_IN_3_1 = (0x38, 0x39, 0x6A, 0x8A, 0xAA)
"""MQTT 3.1 repeats PUBREL, SUBSCRIBE and UNSUBSCRIBE with DUP set, and does not tie DUP to a QoS."""


def _table(*first_bytes: int) -> bytes:
    return bytes(1 if byte in first_bytes else 0 for byte in range(256))


FIRST_BYTES: dict[ProtocolVersion, bytes] = {
    ProtocolVersion.V3_1: _table(*_FIXED_FLAGS, *_PUBLISH_FLAGS, *_REPEATED_IN_3_1),
    ProtocolVersion.V3_1_1: _table(*_FIXED_FLAGS, *_PUBLISH_FLAGS),
    ProtocolVersion.V5: _table(*_FIXED_FLAGS, *_PUBLISH_FLAGS, 0xF0),
}
"""For each version and first byte, 1 when a packet may start with it (table 2-2)."""


class Framer:
    """An incremental packet splitter.

    Call ``feed`` with received bytes, then ``next_frame`` until it returns None.

    Args:
        maximum_packet_size: The largest packet in bytes, with its fixed header.
    """

    __slots__ = ("_at", "_buffer", "_first_bytes", "_is_minimal", "_maximum", "_missing", "_partial")

    def __init__(self, maximum_packet_size: int) -> None:
        self._maximum = maximum_packet_size
        # Until CONNECT sets the version, allow any packet type; the state table accepts only CONNECT.
        self._first_bytes = FIRST_BYTES[ProtocolVersion.V5]
        self._is_minimal = False
        self._buffer = b""
        self._at = 0
        self._partial: bytearray | None = None
        self._missing = 0

    def use_version(self, version: ProtocolVersion) -> None:
        """Apply the rules of ``version`` from now on."""
        self._first_bytes = FIRST_BYTES[version]
        # MQTT 3.x does not forbid a padded length, and small devices that fill it in last do send one.
        self._is_minimal = version is ProtocolVersion.V5

    def use_maximum(self, maximum_packet_size: int) -> None:
        """Apply another size limit from the next packet on."""
        self._maximum = maximum_packet_size

    @property
    def buffered(self) -> int:
        """The bytes buffered in incomplete or unread packets."""
        partial = 0 if self._partial is None else len(self._partial)
        return partial + len(self._buffer) - self._at

    def feed(self, data: bytes) -> None:
        """Buffer received bytes."""
        partial = self._partial
        if partial is None:
            if self._at == len(self._buffer):
                self._buffer = data
                self._at = 0
                return
            # A bytearray grows in place, so a packet that comes in tiny pieces costs no quadratic copying.
            partial = self._partial = bytearray(self._buffer[self._at :])
            self._buffer = b""
            self._at = 0
        partial += data
        self._missing -= len(data)

    def next_frame(self) -> tuple[int, bytes] | None:
        """The first byte and body of the next packet; None if it is incomplete.

        Raises:
            RemoteProtocolError: 0x81 for a bad fixed header, 0x95 for a packet above the limit.
        """
        if self._partial is not None:
            if self._missing > 0:
                return None
            self._buffer = bytes(self._partial)
            self._partial = None
            self._missing = 0
        buffer = self._buffer
        at = self._at
        available = len(buffer) - at
        if available < 2:
            self._wait_for(1, at, available)
            return None
        first = buffer[at]
        if not self._first_bytes[first]:
            raise malformed(f"invalid fixed header byte {first:#04x}")
        length = buffer[at + 1]
        start = at + 2
        if length >= 0x80:
            start, length = self._long_length(at)
            if start == 0:
                self._wait_for(1, at, available)
                return None
        end = start + length
        if end - at > self._maximum:
            raise PacketTooLargeError(end - at, self._maximum)
        if end > len(buffer):
            self._wait_for(end - len(buffer), at, available)
            return None
        self._at = end
        return first, buffer[start:end]

    def _wait_for(self, missing: int, at: int, available: int) -> None:
        """Keep an incomplete packet, and skip parsing until ``missing`` more bytes arrive."""
        if available:
            if not self._first_bytes[self._buffer[at]]:
                raise malformed(f"invalid fixed header byte {self._buffer[at]:#04x}")
            self._partial = bytearray(self._buffer[at:])
            self._missing = missing
        self._buffer = b""
        self._at = 0

    def _long_length(self, at: int) -> tuple[int, int]:
        """The body's start and size, from a Remaining Length of two to four bytes; (0, 0) if it is incomplete."""
        buffer = self._buffer
        length = buffer[at + 1] & 0x7F
        for index in (1, 2, 3):
            position = at + 1 + index
            if position >= len(buffer):
                return 0, 0
            byte = buffer[position]
            length |= (byte & 0x7F) << 7 * index
            if byte < 0x80:
                if byte == 0 and self._is_minimal:
                    raise malformed("the remaining length is not minimally encoded")  # [MQTT-1.5.5-1]
                return position + 1, length
        raise malformed("the remaining length is longer than four bytes")
