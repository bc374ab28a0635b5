"""Reads the times that options name."""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime

from admin.errors import UsageError

_UNITS = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


def parse_time(given: str | None, option: str) -> int | None:
    """Parse an absolute or relative time into epoch milliseconds."""
    if given is None:
        return None
    if ago := re.fullmatch(r"(\d{1,9})([smhd])", given):
        return int((time.time() - int(ago[1]) * _UNITS[ago[2]]) * 1_000)
    try:
        point = datetime.fromisoformat(given)
    except ValueError:
        raise UsageError(
            f"{option} {given!r} is not a valid time: write 2030-12-31T18:00, or an age such as 90s, 30m, 12h or 7d."
        ) from None
    return int(point.replace(tzinfo=point.tzinfo or UTC).timestamp() * 1_000)
