"""Parses TOML, and names an invisible character at which the parser has stopped."""

import re
import tomllib
import unicodedata
from typing import Any

_POSITION = re.compile(r"\(at line (\d+), column (\d+)\)")
_INVISIBLE = ("Zs", "Zl", "Zp", "Cf")  # Unicode's categories of spaces and format characters


class TomlError(ValueError):
    """The text is not TOML. The message says where, and never quotes the text, which may hold secrets."""


def parse_toml(text: str) -> dict[str, Any]:
    """Like `tomllib.loads`; raises `TomlError`."""
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise TomlError(_explained(str(error), text)) from None


def _explained(error: str, text: str) -> str:
    if (position := _POSITION.search(error)) is None:
        return error
    line = int(position[1])
    column = int(position[2])
    character = text.split("\n")[line - 1][column - 1 : column]
    if character in ("", " ") or unicodedata.category(character) not in _INVISIBLE:
        return error
    name = f"{unicodedata.name(character).lower()} (U+{ord(character):04X})"
    return f"line {line} has an invisible {name} in column {column}, as text from a web page often does; retype it"
