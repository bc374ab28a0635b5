"""How code that changes something tells the audit trail, without knowing who asked for the change.

The API and the command line enter `recording` for each request or command. Outside it, as in a gateway, nothing is
recorded. This module must not import the SQL libraries, because every command loads it.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar

MOST_ITEMS = 100
"""The length of one list in an entry's details."""
Recorder = Callable[[str, Mapping[str, object]], None]
"""Stores a summary and its details. It must not raise, because the change has happened."""

_RECORDER: ContextVar[Recorder | None] = ContextVar("recorder", default=None)


def record_change(summary: str, /, **details: object) -> None:
    """Add an audit entry. Blocking: call it once the change is committed, outside any database transaction.

    Args:
        summary: A sentence in the past tense, without a full stop: "Ended the drain of gw3".
        details: What was stored, as JSON values, and never a secret. Long texts and lists are shortened.
    """
    if recorder := _RECORDER.get():
        recorder(summary, details)


@contextmanager
def recording(write: Recorder) -> Iterator[None]:
    """Pass the block's changes to `write`, also those in threads that inherit its context, as routes do."""
    token = _RECORDER.set(write)
    try:
        yield
    finally:
        _RECORDER.reset(token)
