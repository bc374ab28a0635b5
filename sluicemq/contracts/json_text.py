"""JSON for Kafka records: UTF-8 without lone surrogates.

Python parses an escaped lone surrogate, but cannot convert it to UTF-8 or Arrow. Such a record is rejected when it is
read, so that it cannot crash a later writer.
"""

import json
from typing import Any

import msgspec


def load(value: bytes) -> Any:
    """Read a JSON value.

    Raises:
        ValueError: It is not JSON in UTF-8, or it contains a lone surrogate.
        RecursionError: It is nested too deeply.
    """
    try:
        return msgspec.json.decode(value)
    except msgspec.DecodeError:  # it is faster, but stricter: it knows neither NaN nor Infinity
        found = json.loads(value.decode())
    if b"\\u" in value:
        json.dumps(found, ensure_ascii=False).encode()  # raises UnicodeEncodeError, a ValueError
    return found


dump = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode
"""Write compact JSON. The encoder is shared because `json.dumps` with options creates one per call."""

encode = msgspec.json.Encoder().encode
"""The same bytes as `dump` in a tenth of the time, for values without floats, which it spells differently."""
