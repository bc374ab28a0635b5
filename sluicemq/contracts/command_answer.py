"""Results of administrative commands: records of `tbmq.sys.admin.response`.

The key is the command id (`session_event.CommandGiven`). The session's owner or its gateway writes the result. Every
admin process reads all results and skips those of other processes.
"""

from dataclasses import dataclass
from typing import Any

import msgspec

from sluicemq.contracts import json_text
from sluicemq.contracts.client_activity import ClientActivity
from sluicemq.formats.errors import RecordError

DONE, NO_SESSION, NOT_CONNECTED, MOVED = "done", "no_session", "not_connected", "moved"
"""Outcomes: completed or in progress; no such session; no connection to close; the client connected or disconnected
in the meantime, so the command must be retried.
"""
_OUTCOMES = (DONE, NO_SESSION, NOT_CONNECTED, MOVED)


@dataclass(frozen=True, slots=True)
class CommandAnswer:
    """The answer to one command."""

    command: str
    """The command id."""
    outcome: str
    """`DONE`, `NO_SESSION`, `NOT_CONNECTED` or `MOVED`."""
    reasons: tuple[int, ...] = ()
    """For subscriptions: the reason codes of SUBACK, then those of UNSUBACK, in the command's order."""
    activity: ClientActivity | None = None
    """For an `ActivityWanted`."""


def encode_key(answer: CommandAnswer) -> bytes:
    """The record's key."""
    return answer.command.encode()


def encode_value(answer: CommandAnswer) -> bytes:
    """The record's JSON; fields that have their default are left out."""
    fields: dict[str, Any] = {"outcome": answer.outcome}
    if answer.reasons:
        fields["reasons"] = list(answer.reasons)
    if answer.activity is not None:
        fields["activity"] = answer.activity
    return json_text.encode(fields)


def decode(key: bytes | None, value: bytes | None) -> CommandAnswer:
    """Read an answer.

    Raises:
        RecordError: It is malformed.
    """
    try:
        command = (key or b"").decode()
        fields = json_text.load(value or b"")
        outcome = fields["outcome"]
        reasons = tuple(fields.get("reasons", ()))
        if not command or outcome not in _OUTCOMES or any(type(reason) is not int for reason in reasons):
            raise ValueError
        activity = msgspec.convert(fields.get("activity"), ClientActivity | None)
        return CommandAnswer(command, outcome, reasons, activity)
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        raise RecordError("a command's answer is not a JSON object of the documented form") from None
