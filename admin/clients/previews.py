"""The beginning of a payload, for lists."""

import codecs

PREVIEW_BYTES = 120
_HEX_BYTES = 16


def preview(beginning: bytes, size: int) -> str:
    """Text if it is UTF-8, or else hexadecimal. `size` is that of the whole payload."""
    beginning = beginning[:PREVIEW_BYTES]
    try:
        # Incremental, because the cut may have split a character.
        text = codecs.getincrementaldecoder("utf-8")().decode(beginning, final=size <= PREVIEW_BYTES)
    except UnicodeDecodeError:
        return beginning[:_HEX_BYTES].hex(" ") + (" …" if size > _HEX_BYTES else "")
    return text + ("…" if size > PREVIEW_BYTES else "")
