"""A record of `tbmq.client.disconnect.<node>` that starts or cancels a drain. No client id can be its key."""

import math
from dataclasses import dataclass

from sluicemq.contracts import typed_json
from sluicemq.formats.errors import RecordError

KEY = b"\0drain"


@dataclass(frozen=True, slots=True)
class DrainWanted:
    """Asks one incarnation of a node to send its clients elsewhere."""

    boot: str
    rate: float
    """Disconnects per second; 0 cancels the drain."""


def encode(wanted: DrainWanted) -> tuple[bytes, bytes]:
    """Key and value."""
    return KEY, typed_json.dump(wanted)


def decode(value: bytes | None) -> DrainWanted:
    """Read a value; raises `RecordError`."""
    wanted = typed_json.load(DrainWanted, value, "a drain request")
    if not 0 <= wanted.rate < math.inf:
        raise RecordError("the rate of a drain request is negative or not finite")
    return wanted
