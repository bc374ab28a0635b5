"""Flags and the Spark library read times alike."""

import time

import pytest

from admin.cli.times import parse_time
from sluicemq.formats.positions import LogPosition


@pytest.mark.parametrize(("text", "seconds"), [("90s", 90), (" 1h", 3_600), ("7d", 604_800)])
def test_an_age_is_that_long_ago(text, seconds):
    before = time.time() - 1
    found = parse_time(text, "--from"), LogPosition.parse(text).at_ms
    assert all(before < at_ms / 1000 + seconds < time.time() + 1 for at_ms in found)


@pytest.mark.parametrize(
    ("text", "at_ms"),
    [("1970-01-01t00:00:02z", 2_000), ("1970-01-01 02:00+01:00", 3_600_000), ("999999999d", 0)],
)
def test_fixed_times(text, at_ms):
    assert parse_time(text, "--from") == LogPosition.parse(text).at_ms == at_ms
