"""Trace records: `tbmq.sys.trace` starts and stops traces on all gateways; `tbmq.sys.trace.steps` has the results.

A switch: key = the trace's id, value = JSON. A step: key = node id, value = JSON. Neither ever holds a payload.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from sluicemq.contracts import json_text
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.formats.topics import matches, validate_filter

LONGEST_SECONDS = 3_600
"""The longest trace, equal to the retention of its records."""
MAX_TRACES = 16
"""Active at a time; nodes ignore further ones."""
_HIGHEST_MS = 1 << 53
_LATEST_STEP_MS = 1 << 47  # the year 6429; `datetime` ends with 9999
_STEP_FIELDS = {
    "publish": str,
    "message": str,
    "topic": str,
    "left_out": int,
    "kafka": dict,
    "code": int,
    "protocol": int,
}


@dataclass(frozen=True, slots=True)
class TraceSwitch:
    """A trace's criteria and end time."""

    trace: str
    """The trace id."""
    client_id: str | None
    """Trace this client: its connections, its subscriptions, and the messages from and to it."""
    filter: str | None
    """Trace the messages that match this filter. If both criteria are set, either is enough."""
    until_ms: int
    """When it ends, ms since 1970; 0: now."""

    def wants(self, client_id: str, topic: str) -> bool:
        """Whether a message is traced for its publisher or its topic."""
        if self.client_id is not None and client_id == self.client_id:
            return True
        return self.filter is not None and matches(self.filter, topic)


def encode_switch(switch: TraceSwitch) -> tuple[bytes, bytes]:
    """Key and value."""
    value = {"client": switch.client_id, "filter": switch.filter, "until_ms": switch.until_ms}
    return switch.trace.encode(), json_text.encode(
        {name: each for name, each in value.items() if each is not None}
    )


def decode_switch(key: bytes | None, value: bytes | None) -> TraceSwitch:
    """Read a switch.

    Raises:
        RecordError: It is malformed.
    """
    trace = h.text("key", key)
    try:
        found = json_text.load(value or b"")
        client_id = found.get("client")
        filter = found.get("filter")
        until_ms = found["until_ms"]
        is_valid = (
            bool(trace)
            and type(until_ms) is int
            and 0 <= until_ms <= _HIGHEST_MS
            and all(each is None or (isinstance(each, str) and each) for each in (client_id, filter))
            and not (client_id is None and filter is None and until_ms)
        )
        if is_valid and filter is not None:
            validate_filter(filter)
    except ValueError, KeyError, TypeError, AttributeError, RecursionError, TopicError:
        is_valid = False
    if not is_valid:
        raise RecordError("a trace is not a JSON object with client or filter, and until_ms")
    return TraceSwitch(trace, client_id, filter, until_ms)


def encode_step(step: Mapping[str, Any]) -> bytes:
    """The value of a step; its fields are those of docs/development/kafka-format.md."""
    return json_text.encode({name: each for name, each in step.items() if each is not None})


def decode_step(value: bytes | None) -> dict[str, Any]:
    """Read a step.

    Raises:
        RecordError: It is malformed.
    """
    try:
        found = json_text.load(value or b"")
        is_valid = (
            isinstance(found["step"], str)
            and isinstance(found["node"], str)
            and isinstance(found["traces"], list)
            and isinstance(found["at_ms"], int | float)
            and 0 <= found["at_ms"] <= _LATEST_STEP_MS
            and all(isinstance(found[name], kind) for name, kind in _STEP_FIELDS.items() if name in found)
            and ("kafka" not in found or _is_position(found["kafka"]))
        )
    except ValueError, KeyError, TypeError, RecursionError:
        is_valid = False
    if not is_valid:
        raise RecordError("a step of a trace is not a JSON object with step, node, traces and at_ms")
    return dict(found)


def _is_position(kafka: Mapping[str, Any]) -> bool:
    return kafka.keys() >= {"topic", "partition", "offset"} and bool(-1 <= kafka["at_ms"] <= _LATEST_STEP_MS)
