"""The times and durations that users write in flags, files and arguments."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

_UNIT_SECONDS = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


def duration_seconds(text: str) -> int | None:
    """The length of a duration such as `90s`, `30m`, `12h` or `7d`; None for any other text."""
    found = re.fullmatch(r"([0-9]{1,9})([smhd])", text.strip())
    return int(found[1]) * _UNIT_SECONDS[found[2]] if found else None


def iso_time(text: str) -> datetime | None:
    """A time in ISO 8601, which may lack a zone; None for any other text."""
    try:
        return datetime.fromisoformat(text.strip().upper())
    except ValueError:
        return None


def time_or_age(text: str) -> datetime | None:
    """Like `iso_time`, but a duration stands for that long ago, at the earliest 1970."""
    if (age := duration_seconds(text)) is None:
        return iso_time(text)
    now = datetime.now(UTC)
    return now - timedelta(seconds=min(age, now.timestamp()))


def unix_ms(time: datetime) -> int:
    """Milliseconds since 1970. A time without a zone is in UTC."""
    return round(time.replace(tzinfo=time.tzinfo or UTC).timestamp() * 1000)
