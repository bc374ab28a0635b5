"""Reads the times that options name."""

from __future__ import annotations

import time
from datetime import UTC, datetime

from admin.errors import UsageError
from sluicemq.formats.positions import duration_seconds


def parse_time(given: str | None, option: str) -> int | None:
    """Parse an absolute or relative time into epoch milliseconds."""
    if given is None:
        return None
    if (ago := duration_seconds(given)) is not None:
        return int((time.time() - ago) * 1_000)
    try:
        point = datetime.fromisoformat(given)
    except ValueError:
        raise UsageError(
            f"{option} {given!r} is not a valid time: write 2030-12-31T18:00, or an age such as 90s, 30m, 12h or 7d."
        ) from None
    return int(point.replace(tzinfo=point.tzinfo or UTC).timestamp() * 1_000)
