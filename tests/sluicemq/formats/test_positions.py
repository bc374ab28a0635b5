"""Parsing log positions."""

import pytest

from sluicemq.formats.errors import PositionError
from sluicemq.formats.positions import LATEST, LogPosition


@pytest.mark.parametrize(
    ("text", "position"),
    [
        ("latest", LogPosition(end=LATEST)),
        ("1764410400000", LogPosition(at_ms=1764410400000)),
        ("2025-11-29T10:00:00Z", LogPosition(at_ms=1764410400000)),
        ("2025-11-29T11:00:00.5+01:00", LogPosition(at_ms=1764410400500)),
        ('{"1": 4, "0": 3}', LogPosition(offsets=((0, 3), (1, 4)))),
    ],
)
def test_valid_positions_are_parsed(text: str, position: LogPosition) -> None:
    assert LogPosition.parse(text) == position


@pytest.mark.parametrize(
    "text", ["", "now", "-1", "{}", '{"0": -1}', '{"0": "x"}', '{"0"', "2025-13-01T00:00Z"]
)
def test_an_invalid_position_is_rejected(text: str) -> None:
    with pytest.raises(PositionError, match="use earliest"):
        LogPosition.parse(text)


def test_a_time_needs_its_zone() -> None:
    with pytest.raises(PositionError, match="time zone"):
        LogPosition.parse("2025-11-29T10:00:00")
