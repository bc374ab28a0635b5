"""A sans-I/O parser for PROXY headers, versions 1 and 2 (HAProxy's "The PROXY protocol", sections 2.1 and 2.2).

It never asks for a byte beyond the header. It is strict, so that client data cannot pass for a header.
"""

import re
import struct
from ipaddress import AddressValueError, IPv4Address, IPv6Address

_START = b"PROXY "
_SIGNATURE = b"\r\n\r\n\x00\r\nQUIT\n"
_SHORTEST = len(b"PROXY UNKNOWN\r\n")
_LONGEST_LINE = 107  # of version 1, including CRLF
_HEAD = 16  # of version 2: signature, version and command, family and transport, length
_PIECE = 4_096  # bytes to read at a time after the addresses
_PORT = re.compile(r"0|[1-9][0-9]{0,4}")
_PROXY = 1  # the command for a relayed client; 0, LOCAL, is the proxy's own connection
_LENGTHS = {0x00: 0, 0x11: 12, 0x12: 12, 0x21: 36, 0x22: 36, 0x31: 216, 0x32: 216}
"""Version 2: the length of the addresses and ports, by family and transport."""
_HOSTS: dict[int, tuple[type[IPv4Address] | type[IPv6Address], int]] = {
    0x11: (IPv4Address, 4),
    0x21: (IPv6Address, 16),
}
"""TCP over IPv4 and IPv6. Other families are parsed but yield no address."""


class ProxyHeaderError(Exception):
    """The bytes are not a valid PROXY header."""


class ProxyHeader:
    """Pass up to `wanted` bytes to `receive` until `is_complete`."""

    def __init__(self) -> None:
        self._data = bytearray()
        self.wanted = _SHORTEST
        """How many bytes may be read next at most."""
        self.is_complete = False
        """Whether the whole header has been read."""
        self.origin: tuple[str, int] | None = None
        """The client's host and port; None if the header has none, as in a health check."""

    def receive(self, data: bytes) -> None:
        """Take between one and `wanted` bytes. Raises `ProxyHeaderError`."""
        buffer = self._data
        buffer += data
        if buffer.startswith(_START[: len(buffer)]):
            self._read_line(buffer)
        elif buffer.startswith(_SIGNATURE[: len(buffer)]):
            self._read_binary(buffer)
        else:
            raise ProxyHeaderError("the connection does not start with a PROXY header")

    def _read_line(self, buffer: bytearray) -> None:
        """Version 1: a line of text."""
        if buffer.endswith(b"\r\n"):
            self.origin = _line_origin(bytes(buffer))
            self.is_complete = True
            self.wanted = 0
        elif b"\n" in buffer or b"\r" in buffer[:-1]:
            raise ProxyHeaderError("the PROXY line does not end with CRLF")
        else:
            self.wanted = max(_SHORTEST - len(buffer), 1 if buffer.endswith(b"\r") else 2)
            if len(buffer) + self.wanted > _LONGEST_LINE:
                raise ProxyHeaderError(f"the PROXY line exceeds {_LONGEST_LINE} bytes")

    def _read_binary(self, buffer: bytearray) -> None:
        """Version 2: a fixed part, the addresses, and extensions, which are skipped."""
        if len(buffer) < _HEAD:
            self.wanted = _HEAD - len(buffer)
            return
        version_and_command, kind, length = struct.unpack("!BBH", buffer[len(_SIGNATURE) : _HEAD])
        version, command = divmod(version_and_command, 16)
        if version != 2 or command > _PROXY:
            raise ProxyHeaderError(f"unsupported PROXY version or command 0x{version_and_command:02x}")
        if command == _PROXY:
            _check(kind, length)
        if len(buffer) < _HEAD + length:
            self.wanted = min(_HEAD + length - len(buffer), _PIECE)
            return
        if command == _PROXY:
            self.origin = _binary_origin(kind, bytes(buffer[_HEAD : _HEAD + length]))
        self.is_complete = True
        self.wanted = 0


def _line_origin(line: bytes) -> tuple[str, int] | None:
    try:
        words = line[:-2].decode("ascii").split(" ")
    except UnicodeDecodeError:
        words = []
    if words[:2] == ["PROXY", "UNKNOWN"]:
        return None
    if len(words) != 6 or words[1] not in ("TCP4", "TCP6"):
        raise ProxyHeaderError("the PROXY line needs UNKNOWN, or TCP4 or TCP6 with two addresses and ports")
    read: type[IPv4Address] | type[IPv6Address] = IPv4Address if words[1] == "TCP4" else IPv6Address
    try:
        source, _ = (str(read(word)) for word in words[2:4])
    except AddressValueError as error:
        raise ProxyHeaderError(f"the PROXY line has an invalid {words[1]} address") from error
    if "%" in words[2] + words[3]:
        raise ProxyHeaderError("the PROXY line has an address with a zone")
    if not all(_PORT.fullmatch(word) and int(word) <= 65_535 for word in words[4:]):
        raise ProxyHeaderError("the PROXY line has an invalid port")
    return source, int(words[4])


def _check(kind: int, length: int) -> None:
    if kind not in _LENGTHS:
        raise ProxyHeaderError(f"unsupported PROXY family or transport 0x{kind:02x}")
    if length < _LENGTHS[kind]:
        raise ProxyHeaderError(f"the PROXY header's {length} bytes are too few for two addresses")


def _binary_origin(kind: int, addresses: bytes) -> tuple[str, int] | None:
    if kind not in _HOSTS:
        return None
    read, size = _HOSTS[kind]
    [port] = struct.unpack_from("!H", addresses, 2 * size)
    return str(read(addresses[:size])), port
