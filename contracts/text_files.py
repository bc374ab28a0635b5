"""Reads text files from users, whichever editor or operating system saved them.

Errors never quote a file's content, which may hold secrets.
"""

from __future__ import annotations

import codecs
from pathlib import Path

MIB = 1024 * 1024

_BYTE_ORDER_MARKS = (
    # UTF-32 comes first because its little-endian mark starts with that of UTF-16.
    (codecs.BOM_UTF32_LE, "UTF-32-LE"),
    (codecs.BOM_UTF32_BE, "UTF-32-BE"),
    (codecs.BOM_UTF16_LE, "UTF-16-LE"),
    (codecs.BOM_UTF16_BE, "UTF-16-BE"),
    (codecs.BOM_UTF8, "UTF-8"),
)
_ARCHIVE_SIGNATURES = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0", b"\x1f\x8b")  # xlsx, ods and zip; xls; gzip


class TextFileError(ValueError):
    """A file cannot be read as text. The message names the file and the cause, without a final period."""


def read_text(path: Path, max_bytes: int = MIB, *, fallback: str | None = None) -> str:
    """Read a file or pipe and decode it with `decode_text`, never reading far past `max_bytes`.

    Raises:
        TextFileError: The file is unreadable, larger than `max_bytes`, or not text.
    """
    try:
        with path.open("rb") as file:
            data = file.read(max_bytes + 1)
    except OSError as error:
        raise TextFileError(f"{path} cannot be read: {error.strerror}") from error
    if len(data) > max_bytes:
        limit = f"{max_bytes:,} bytes" if max_bytes % MIB else f"{max_bytes // MIB} MiB"
        raise TextFileError(f"{path} is larger than the limit of {limit}: use a smaller file")
    return decode_text(data, str(path), fallback=fallback)


def decode_text(data: bytes, name: str = "the file", *, fallback: str | None = None) -> str:
    """Decode UTF-8, UTF-16 or UTF-32, drop the byte order mark, and turn CRLF and CR into LF.

    Args:
        data: The file's content.
        name: What errors call the file.
        fallback: A single-byte encoding for data that is not Unicode, if the file's format defines one.

    Raises:
        TextFileError: The data is binary or has another encoding.
    """
    if data.startswith(_ARCHIVE_SIGNATURES):
        raise TextFileError(f"{name} is a workbook or compressed file: save it as plain UTF-8 text")
    encoding = _detect_encoding(data)
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        if fallback is None:
            line = _normalize(data[: error.start].decode(encoding)).count("\n") + 1
            raise TextFileError(f"{name} is not {encoding} at line {line}: save it as UTF-8") from None
        text = data.decode(fallback, errors="replace")
    if "\0" in text:
        raise TextFileError(f"{name} contains NUL bytes: save it as plain UTF-8 text")
    return _normalize(text)


def _detect_encoding(data: bytes) -> str:
    for mark, encoding in _BYTE_ORDER_MARKS:
        if data.startswith(mark):
            return encoding
    # Without a mark, UTF-16 shows in the zero bytes of its first two ASCII characters.
    if data[1:4:2] == b"\0\0":
        return "UTF-16-LE"
    return "UTF-16-BE" if data[0:4:2] == b"\0\0" else "UTF-8"


def _normalize(text: str) -> str:
    return text.lstrip("\ufeff").replace("\r\n", "\n").replace("\r", "\n")
