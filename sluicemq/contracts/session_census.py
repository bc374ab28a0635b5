"""The session count of a partition of `tbmq.client.session`.

The owner commits it as offset metadata for `tbmq.client.session.event.request`, in the transaction that changed it:
`sessions=12 applications=3`. An offset without it means zero sessions.
"""

import re
from dataclasses import dataclass

_FORM = re.compile(r"sessions=(\d{1,18}) applications=(\d{1,18})", re.ASCII)


@dataclass(frozen=True, slots=True)
class Census:
    """Session counts."""

    sessions: int = 0
    """All, connected or not."""
    applications: int = 0
    """Persistent APPLICATION sessions, included in `sessions`."""

    def __add__(self, other: Census) -> Census:
        return Census(self.sessions + other.sessions, self.applications + other.applications)


def encode(census: Census) -> str:
    """The metadata."""
    return f"sessions={census.sessions} applications={census.applications}"


def decode(metadata: str) -> Census:
    """Parse offset metadata. Any other format counts as zero."""
    found = _FORM.fullmatch(metadata.rstrip("\0"))  # confluent-kafka 2.16 includes the C string's terminator
    return Census() if found is None else Census(int(found[1]), int(found[2]))
