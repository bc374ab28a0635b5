"""Resolving log positions on a real log."""

import time

import pytest

from sluicemq.formats.errors import PositionError
from sluicemq.formats.positions import LogPosition, encode_offsets
from sluicemq.routes.kafka import RouteLog
from tests.routing.broker import Broker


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
