"""Formats help texts and default values as Markdown."""

import json
import re
from collections.abc import Iterable, Sequence
from pathlib import Path


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A table whose cells may contain line breaks and pipes."""
    return "\n".join([_row(header), "|" + "---|" * len(header), *map(_row, rows)])


def escape(text: str) -> str:
    """Keep a `<placeholder>` outside code spans from being read as HTML."""
    return re.sub(r"(`[^`]*`)|<", lambda found: found[1] or "&lt;", text)


def literal(value: object) -> str:
    """A value as a user would write it; empty if it is unset or empty."""
    match value:
        case None:
            text = ""
        case Path() if value.is_absolute():
            text = ""  # depends on the machine
        case bool():
            text = json.dumps(value)
        case dict():
            text = json.dumps(value) if value else ""
        case float():
            text = str(value).removesuffix(".0")
        case list() | tuple():
            text = ",".join(map(str, value))
        case _:
            text = str(value)
    return f"`{text}`" if text else ""


def _row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(escape(" ".join(cell.split())).replace("|", r"\|") for cell in cells) + " |"
