"""Formats numbers and times for display. It never reads the clock."""

import json
from collections.abc import Mapping
from datetime import UTC, datetime

import humanize

_LONGEST_SECONDS = 1_000 * 365 * 86_400
"""Python's dates overflow long before Kafka's longest retention."""


def duration(seconds: float) -> str:
    """Format a measured duration, rounded to one unit: "5 minutes"."""
    if seconds > _LONGEST_SECONDS:
        return "over 1,000 years"
    return humanize.naturaldelta(seconds, months=False)


def exact_duration(seconds: float) -> str:
    """Format a configured duration: "1 day and 12 hours"."""
    if seconds > _LONGEST_SECONDS:
        return duration(seconds)
    return humanize.precisedelta(seconds, suppress=["months", "years"])


def ago(at_ms: int | None, now_ms: int) -> str:
    """Format a relative time: "5 minutes ago", "in 2 days"."""
    if at_ms is None:
        return "never"
    apart = (now_ms - at_ms) / 1000
    if abs(apart) < 1:
        return "now"
    return f"{duration(apart)} ago" if apart > 0 else f"in {duration(-apart)}"


def timestamp(at_ms: int | None) -> str:
    """Format a timestamp in UTC, so that it is the same for every viewer."""
    if at_ms is None:
        return ""
    try:
        return datetime.fromtimestamp(at_ms / 1000, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    except OverflowError, ValueError, OSError:  # one such row must not break its whole list
        return f"{at_ms} ms"


def counted(count: int, noun: str, plural: str | None = None) -> str:
    """Format a count with its noun: "1 message", "3 messages"."""
    return f"{count:,} {noun if count == 1 else plural or noun + 's'}"


def size(octets: int) -> str:
    """Format a byte count in binary units."""
    return humanize.naturalsize(octets, binary=True)


def rate(per_second: float) -> str:
    """Format a rate, with one decimal below 100."""
    return f"{per_second:,.0f}" if per_second >= 100 or per_second == 0 else f"{per_second:,.1f}"


def listed(names: list[str]) -> str:
    """Names in a sentence: "a, b and c"."""
    return humanize.natural_list(names)


def first_few(items: list[str], separator: str = ", ", most: int = 5) -> str:
    """A list of any length in a sentence: "a, b, c, d, e and 7 more"."""
    more = f" and {len(items) - most:,} more" if len(items) > most else ""
    return separator.join(items[:most]) + more


def mqtt_version(level: int) -> str:
    """The version of a protocol level, such as `3.1.1`."""
    return {3: "3.1", 4: "3.1.1", 5: "5.0"}.get(level, str(level))


def node_kind(role: str) -> str:
    """What a node of this role is called: gateway, edge or coordinator."""
    return "gateway" if role == "combined" else role


def assignments(values: Mapping[str, object]) -> str:
    """As `name="a b" qos=1`. Values are JSON, so that none can pass for a further name."""
    return " ".join(f"{name}={json.dumps(value, ensure_ascii=False)}" for name, value in values.items())
