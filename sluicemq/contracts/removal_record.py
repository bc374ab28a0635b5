"""Records of `tbmq.sys.app.removed` (compacted): application topics that are scheduled for deletion.

Key = client id, value = JSON with `due_at_ms`. A tombstone marks the deletion as done or cancelled. The partition is
that of the client's session.
"""

from sluicemq.contracts import json_text
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError

DELETING = -1
"""As `due_at_ms`: a request to delete the topic may be under way, so no session may use it."""


def encode(due_at_ms: int) -> bytes:
    """The value: when to remove the topic, ms since 1970."""
    return json_text.encode({"due_at_ms": due_at_ms})


def decode(key: bytes | None, value: bytes | None) -> tuple[str, int | None]:
    """The client id and the deletion time, which is None for a tombstone.

    Raises:
        RecordError: It is malformed.
    """
    client_id = h.text("key", key)
    if value is None:
        return client_id, None
    try:
        due_at_ms = json_text.load(value)["due_at_ms"]
    except ValueError, KeyError, TypeError, RecursionError:
        due_at_ms = None
    if type(due_at_ms) is not int:
        raise RecordError("the removal of an application is not a JSON object with due_at_ms")
    return client_id, due_at_ms
