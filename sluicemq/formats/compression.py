"""Inflates compressed payloads up to a limit.

It imports only the standard library, so that it can be pickled by value for executors that lack SluiceMQ.
"""

from __future__ import annotations

import zlib

MAX_INFLATED_BYTES = 16 << 20
"""A payload can inflate a thousandfold, so without a limit one message could exhaust an executor's memory."""
GZIP_SIGNATURE = b"\x1f\x8b"

_GZIP_OR_ZLIB = zlib.MAX_WBITS | 32


def inflate(data: bytes, limit: int = MAX_INFLATED_BYTES) -> bytes:
    """The content of one gzip or zlib stream. Java's `Deflater` writes the latter.

    Raises:
        ValueError: The stream is damaged, something follows it, or its content has more than `limit` bytes.
    """
    stream = zlib.decompressobj(_GZIP_OR_ZLIB)
    try:
        content = stream.decompress(data, limit + 1)
    except zlib.error:
        raise ValueError("damaged compressed data") from None
    if len(content) > limit:
        raise ValueError(f"more than {limit:,} bytes when inflated")
    if not stream.eof or stream.unused_data.strip(b"\0"):
        raise ValueError("damaged compressed data")
    return content
