"""A record of `tbmq.sys.router.drops`: the router has not written a message to a target. The key is the reason.

The router's plan writes it as JSON for each matching route, and again whenever the message is routed again.
"""

import msgspec

from sluicemq.formats.errors import RecordError

MISSING_TOPIC, OVERSIZE, HOOK_FAILURE, RETENTION = REASONS = (
    "missing_topic",
    "oversize",
    "hook_failure",
    "retention",
)
"""Why a router drops a message. Only the first two appear in these records."""


class Drop(msgspec.Struct, frozen=True):
    """It never holds the payload."""

    reason: str
    partition: int
    offset: int
    """In `tbmq.msg.all`. The output of a rule has that rule's source partition (sluicemq.contracts.routed_record)."""
    target: str = ""
    """The Kafka topic that does not get it."""


_DECODER = msgspec.json.Decoder(Drop)


def decode(value: bytes | None) -> Drop:
    """Read a record; raises `RecordError`."""
    try:
        return _DECODER.decode(value or b"")
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RecordError(f"invalid report of a drop: {error}") from None
