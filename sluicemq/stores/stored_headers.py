"""Stored message headers: an ordered JSON array of [name, value], in which names may repeat.

Values are decoded as ISO 8859-1, so ASCII stays readable and arbitrary bytes round-trip.
"""

import json
from collections.abc import Sequence

from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.headers import FILTER
from sluicemq.formats.topics import SHARE_PREFIX

SHARED_MARKER = f'["{FILTER}","{SHARE_PREFIX}'
_read = json.JSONDecoder().decode  # twice as fast as json.loads on short input


def encode(headers: Sequence[tuple[str, bytes | None]]) -> str:
    """Encode headers as ASCII text, which is safe in any database encoding."""
    return json.dumps(
        [(name, None if value is None else value.decode("latin-1")) for name, value in headers],
        separators=(",", ":"),
    )


def decode(text: str) -> list[tuple[str, bytes | None]]:
    """The inverse of `encode`."""
    return [(name, None if value is None else value.encode("latin-1")) for name, value in _read(text)]


def shared_marker(key: str) -> str | None:
    """A text in the headers of every shared message in a client's queue; None for a group's own queue."""
    return None if is_group(key) else SHARED_MARKER
