"""Reads the times that options name."""

from admin.errors import UsageError
lazy from sluicemq.formats.times import time_or_age, unix_ms


def parse_time(given: str | None, option: str) -> int | None:
    """Parse an absolute or relative time into epoch milliseconds."""
    if given is None:
        return None
    if (time := time_or_age(given)) is None:
        raise UsageError(
            f"{option} {given!r} is not a valid time: write 2030-12-31T18:00, or an age such as 90s, 30m, 12h or 7d."
        )
    return unix_ms(time)
