"""The failover bench's bookkeeping."""

import asyncio

import pytest

from bench.load.steady import SteadyTraffic
from tests.bench.load.test_latency import LOAD, frame


async def test_traffic_waits_for_every_topic_and_counts_errors():
    traffic = SteadyTraffic(LOAD)
    traffic.due_at = [0.0] * 12
    traffic.receiver.take(memoryview(b"".join(map(frame, (4, 0, 1, 1, 3, 5, 6, 7, 8, 9, 10)))))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(traffic.caught_up(), 0.01)
    traffic.receiver.take(memoryview(frame(11)))
    await asyncio.wait_for(traffic.caught_up(), 30)
    assert traffic.errors() == {"lost": 1, "duplicated": 1, "reordered": 1}


def test_a_message_in_flight_at_the_fault_counts():
    traffic = SteadyTraffic(LOAD)
    traffic.due_at, traffic.receiver.arrived = [1.0, 2.0], {0: 2 * 10**9, 1: 7 * 10**9}
    assert [sample.latency for sample in traffic.samples(since=3.0)] == [5.0]
