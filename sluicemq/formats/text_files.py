"""Reads users' text files: UTF-8, or UTF-16 with a byte order mark, with any line ending.

The files hold passwords, so no other encoding is guessed, and errors never quote the content.
"""

from __future__ import annotations

__lazy_modules__ = ["webencodings"]

import io
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path

import webencodings

MIB = 1024 * 1024

_CHUNK_BYTES = 64 * 1024


class TextFileError(ValueError):
    """A file cannot be read as text. The message names the file and the cause, without a final period."""


def read_text(path: Path, max_bytes: int = MIB, *, errors: str = "strict") -> str:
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
    return decode_text(data, str(path), errors=errors)


def stream_lines(path: Path, max_length: int) -> Iterator[str]:
    """Yield the lines of a file or pipe of any size, with their endings, decoded as `decode_text` does.

    Raises:
        TextFileError: The file is unreadable or not text, or a line is far longer than `max_length` characters.
    """
    number = 1
    rest = ""
    try:
        with path.open("rb") as file:
            for text in _decode(iter(lambda: file.read(_CHUNK_BYTES), b""), str(path)):
                *lines, rest = (rest + text).split("\n")
                yield from (line + "\n" for line in lines)
                number += len(lines)
                if len(rest) > max_length:
                    raise TextFileError(
                        f"line {number} of {path} has more than {max_length:,} characters:"
                        " put each entry on its own line"
                    )
    except OSError as error:
        raise TextFileError(f"{path} cannot be read: {error.strerror}") from error
    if rest:
        yield rest


def decode_text(data: bytes, name: str = "the file", *, errors: str = "strict") -> str:
    """Decode a file's content, without its byte order mark and with LF as the line ending.

    Args:
        data: The content.
        name: What errors call the file.
        errors: As in `bytes.decode`.

    Raises:
        TextFileError: The data is binary or has another encoding.
    """
    return "".join(_decode([data], name, errors))


def _decode(chunks: Iterable[bytes], name: str, errors: str = "strict") -> Iterator[str]:
    decoder = webencodings.IncrementalDecoder("utf-8", errors)
    newlines = io.IncrementalNewlineDecoder(None, translate=True)
    line = 1
    for chunk in chain(chunks, [b""]):
        try:
            text = newlines.decode(decoder.decode(chunk, final=not chunk), final=not chunk)
        except UnicodeDecodeError as error:
            before = newlines.decode(error.object[: error.start].decode(error.encoding), final=True)
            line += before.count("\n")
            raise TextFileError(f"{name} is not UTF-8 at line {line}: save it as plain UTF-8 text") from None
        if "\0" in text:
            raise TextFileError(
                f"{name} contains NUL bytes, so it is binary or has another encoding: save it as plain UTF-8 text"
            )
        line += text.count("\n")
        yield text
