"""An entry of `most_dropped` in the state record of a node or a sink."""

from dataclasses import dataclass

MAX_LISTED = 20
"""Entries in a record, and in the cluster's list."""
_NAME_CHARACTERS = 128


@dataclass(frozen=True, slots=True)
class ClientDrops:
    """The messages of one client or share group that were dropped for one reason."""

    name: str
    """A client id or `$share/<group>/<filter>`, `shortened`. It is untrusted text."""
    reason: str
    """A node's counter, or a key of a sink's `dropped`."""
    count: int
    """A lower bound if very many clients have had drops."""
    last_at_ms: int


def shortened(name: str) -> str:
    """At most 128 characters. Names that differ only later count as one."""
    return name if len(name) <= _NAME_CHARACTERS else name[: _NAME_CHARACTERS - 1] + "…"
