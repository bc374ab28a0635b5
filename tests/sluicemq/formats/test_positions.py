"""Parsing log positions, and resolving them on a real log."""

import time

import pytest

from sluicemq.formats.errors import PositionError
from sluicemq.formats.positions import LATEST, LogPosition, encode_offsets
from sluicemq.routes.kafka import RouteLog
from tests.routing.broker import Broker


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


@pytest.mark.integration
def test_positions_resolve_to_offsets(broker: Broker) -> None:
    name = broker.topics.publishes
    at = int(time.time()) - 60  # within the retention, or Kafka may delete the records meanwhile
    for second in (at - 1, at, at + 1):
        broker.producer.produce(name, b"", b"k", partition=0, timestamp=1_000 * second)
    broker.flush()
    log = RouteLog(broker.bootstrap, name)

    def offsets(text: str) -> dict[int, int]:
        return LogPosition.parse(text).resolve(log)

    assert offsets("earliest") == {0: 0, 1: 0}
    assert offsets("latest") == {0: 3, 1: 0}
    assert offsets(f"{at}000") == offsets(f"{at}") == {0: 1, 1: 0}
    assert offsets(f"{at}001") == {0: 2, 1: 0}
    assert offsets(f"{at + 7}000") == {0: 3, 1: 0}
    assert offsets(encode_offsets({0: 2, 1: 0})) == {0: 2, 1: 0}
    with pytest.raises(PositionError, match="for each of them"):
        offsets('{"0": 1}')
    with pytest.raises(PositionError, match="ends at 3"):
        offsets('{"0": 4, "1": 0}')
