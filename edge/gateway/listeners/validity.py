"""When a certificate, or a CA's revocation list, lets clients connect. Times are Unix seconds."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime


@dataclass(frozen=True)
class Validity:
    """The periods of interchangeable versions, such as a list and its successor."""

    what: str
    """Names it in messages, and across reloads."""
    periods: Sequence[tuple[float, float]]
    """Start and end. Empty if no version has the right signature."""

    def expires_at(self, now: float) -> float:
        """The last end of the versions that have begun; `now` if none has."""
        return max((end for start, end in self.periods if start <= now), default=now)

    def next_start(self, now: float) -> float:
        """When the next version begins; infinite if none will."""
        return min((start for start, _ in self.periods if start > now), default=math.inf)

    def problem(self, now: float) -> str | None:
        """Why clients cannot connect with it, and the remedy."""
        if self.expires_at(now) > now:
            return None
        if not self.periods:
            return (
                f"{self.what} is not signed by that CA's key in the client CA file: get it from the CA again"
            )
        if (start := self.next_start(now)) < math.inf:
            return f"{self.what} is not valid before {_shown(start)}: wait, or correct the clocks"
        return f"{self.what} expired at {_shown(self.expires_at(now))}: replace it"


def _shown(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d %H:%M:%S}Z"
