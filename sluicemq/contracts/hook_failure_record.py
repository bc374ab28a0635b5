"""A record of `tbmq.sys.hook.failures`: a hook has failed on one message. The key is the hook.

The router's plan writes it as JSON, again whenever the message is routed again.
"""

import msgspec

from sluicemq.formats.errors import RecordError

INVALID_TOPIC, TOO_LARGE = "INVALID_TOPIC", "TOO_LARGE"
"""The errors of a transformation whose output cannot be routed."""


class HookFailure(msgspec.Struct, frozen=True):
    """It never holds the payload, which the hook may have been meant to redact."""

    hook: str
    """`rule <name>`, or `transformations[<index>]`."""
    topic: str
    """The MQTT topic, as the hook saw it."""
    partition: int
    offset: int
    """In `tbmq.msg.all`."""
    error: str
    """Spark's error condition, the name of a Java exception, `INVALID_TOPIC` or `TOO_LARGE`."""
    is_dropped: bool = False
    """Whether the message is lost because of it."""


_DECODER = msgspec.json.Decoder(HookFailure)


def decode(value: bytes | None) -> HookFailure:
    """Read a record; raises `RecordError`."""
    try:
        return _DECODER.decode(value or b"")
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RecordError(f"invalid report of a hook's failure: {error}") from None
