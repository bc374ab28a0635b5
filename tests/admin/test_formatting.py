"""Formatting of numbers and times."""

from admin.formatting import ago, counted, duration, exact_duration, listed, rate, size, timestamp


def test_only_measured_durations_are_rounded() -> None:
    assert duration(320) == "5 minutes"
    assert exact_duration(320) == "5 minutes and 20 seconds"
    assert exact_duration(45 * 86_400) == "45 days"


def test_the_longest_retention_can_be_shown() -> None:
    seconds = (2**63 - 1) / 1000
    assert duration(seconds) == exact_duration(seconds) == "over 1,000 years"


def test_absolute_and_relative_times() -> None:
    assert timestamp(0) == "1970-01-01 00:00:00 UTC"
    assert timestamp(None) == ""
    assert ago(1_000, 61_000) == "a minute ago"
    assert ago(61_000, 1_000) == "in a minute"
    assert ago(1_000, 1_200) == "now"
    assert ago(None, 1) == "never"


def test_counts_sizes_rates_and_lists() -> None:
    assert counted(1, "message") == "1 message"
    assert counted(1_234, "message") == "1,234 messages"
    assert counted(2, "entry", "entries") == "2 entries"
    assert size(1_536) == "1.5 KiB"
    assert [rate(0), rate(0.24), rate(812.4)] == ["0", "0.2", "812"]
    assert [listed([]), listed(["a"]), listed(["a", "b", "c"])] == ["", "a", "a, b and c"]
