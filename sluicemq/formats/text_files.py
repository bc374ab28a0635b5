"""Reads text files from users, whichever editor or operating system saved them.

Errors never quote a file's content, which may hold secrets.
"""

from __future__ import annotations

import codecs
import io
from collections.abc import Iterator
from pathlib import Path

MIB = 1024 * 1024

_CHUNK_BYTES = 64 * 1024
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


def stream_lines(path: Path, max_length: int) -> Iterator[str]:
    """Yield the lines of a file or pipe of any size, with their endings, decoded as `decode_text` does.

    Raises:
        TextFileError: The file is unreadable or not text, or a line is far longer than `max_length` characters.
    """
    try:
        with path.open("rb") as file:
            yield from _decode_lines(file, str(path), max_length)
    except OSError as error:
        raise TextFileError(f"{path} cannot be read: {error.strerror}") from error


def _decode_lines(file: io.BufferedReader, name: str, max_length: int) -> Iterator[str]:
    data = file.read(_CHUNK_BYTES)
    encoding = _detect_encoding(data, name)
    decoder = codecs.getincrementaldecoder(encoding)()
    newlines = io.IncrementalNewlineDecoder(None, translate=True)
    count = 0
    rest = ""
    while True:
        try:
            text = newlines.decode(decoder.decode(data, final=not data), final=not data)
        except UnicodeDecodeError as error:
            before = newlines.decode(error.object[: error.start].decode(encoding), final=True)
            raise _wrong_encoding(name, encoding, count + before.count("\n") + 1) from None
        _check_no_nul(text, name)
        *lines, rest = (rest + text if count or rest else text.lstrip("\ufeff")).split("\n")
        count += len(lines)
        yield from (line + "\n" for line in lines)
        if len(rest) > max_length:
            raise TextFileError(
                f"line {count + 1} of {name} has more than {max_length:,} characters: put each entry on its own line"
            )
        if not data:
            break
        data = file.read(_CHUNK_BYTES)
    if rest:
        yield rest


def decode_text(data: bytes, name: str = "the file", *, fallback: str | None = None) -> str:
    """Decode UTF-8, UTF-16 or UTF-32, drop the byte order mark, and turn CRLF and CR into LF.

    Args:
        data: The file's content.
        name: What errors call the file.
        fallback: A single-byte encoding for data that is not Unicode, if the file's format defines one.

    Raises:
        TextFileError: The data is binary or has another encoding.
    """
    encoding = _detect_encoding(data, name)
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        if fallback is None:
            line = _normalize(data[: error.start].decode(encoding)).count("\n") + 1
            raise _wrong_encoding(name, encoding, line) from None
        text = data.decode(fallback, errors="replace")
    _check_no_nul(text, name)
    return _normalize(text)


def _wrong_encoding(name: str, encoding: str, line: int) -> TextFileError:
    return TextFileError(f"{name} is not {encoding} at line {line}: save it as UTF-8")


def _check_no_nul(text: str, name: str) -> None:
    if "\0" in text:
        raise TextFileError(f"{name} contains NUL bytes: save it as plain UTF-8 text")


def _detect_encoding(data: bytes, name: str) -> str:
    if data.startswith(_ARCHIVE_SIGNATURES):
        raise TextFileError(f"{name} is a workbook or compressed file: save it as plain UTF-8 text")
    for mark, encoding in _BYTE_ORDER_MARKS:
        if data.startswith(mark):
            return encoding
    # Without a mark, UTF-16 shows in the zero bytes of its first two ASCII characters.
    if data[1:4:2] == b"\0\0":
        return "UTF-16-LE"
    return "UTF-16-BE" if data[0:4:2] == b"\0\0" else "UTF-8"


def _normalize(text: str) -> str:
    return text.lstrip("\ufeff").replace("\r\n", "\n").replace("\r", "\n")
