"""The client's side of a WebSocket (RFC 6455), as far as a load generator needs it. No I/O."""

UPGRADE = (
    b"GET /mqtt HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n"
    b"Sec-WebSocket-Protocol: mqtt\r\n\r\n"
)
CONTINUATION, BINARY, CLOSE, PING, PONG = 0, 2, 8, 9, 10
"""Opcodes."""
_MASK = bytes(4)  # leaves the payload as it is; the server unmasks it all the same
_LENGTH_BYTES = {126: 2, 127: 8}


def frame(payload: bytes, opcode: int = BINARY) -> bytes:
    """One masked frame."""
    size = len(payload)
    if size < 126:
        return bytes([0x80 | opcode, 0x80 | size]) + _MASK + payload
    mark = 126 if size < 1 << 16 else 127
    return bytes([0x80 | opcode, 0x80 | mark]) + size.to_bytes(_LENGTH_BYTES[mark], "big") + _MASK + payload


def split(data: bytes) -> tuple[list[tuple[int, bytes]], bytes]:
    """The opcode and payload of each whole frame from a server, and the bytes after the last."""
    found, start = [], 0
    while start + 2 <= len(data):
        size, at = data[start + 1], start + 2
        if extra := _LENGTH_BYTES.get(size):
            size, at = int.from_bytes(data[at : at + extra], "big"), at + extra
        if at + size > len(data):
            break
        found.append((data[start] & 0x0F, data[at : at + size]))
        start = at + size
    return found, data[start:]
