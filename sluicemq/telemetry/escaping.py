"""Escaping of untrusted text (client ids, topics, names) for terminals and logs."""

from collections.abc import Callable


def printable(text: str, quote: Callable[[str], str] = repr) -> str:
    """Escape the characters that a terminal would execute or hide, line breaks included.

    Args:
        text: Any text. Printable characters, backslashes too, are kept, so escaping twice changes nothing.
        quote: Writes one character as a quoted literal; `json.dumps` gives JSON escapes.
    """
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else quote(character)[1:-1] for character in text)
