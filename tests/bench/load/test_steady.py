"""The failover bench's bookkeeping."""

import asyncio

import pytest

from bench.load.steady import Receiver, SteadyTraffic


def receive(receiver: Receiver, *numbers: int) -> None:
    for number in numbers:
        receiver.take(number.to_bytes(8))


def test_duplicates_and_reordering_are_counted_by_topic() -> None:
    receiver = Receiver()
    # 16 follows 0 on its topic; 1 comes after 17, and 17 comes twice.
    receive(receiver, 0, 17, 16, 1, 17)
    assert (receiver.repeated, receiver.disordered) == (1, 1)


async def test_traffic_waits_for_every_topic_and_counts_errors():
    traffic = SteadyTraffic("127.0.0.1", 1)
    traffic.due_at = [0.0] * 48
    receive(traffic.receiver, 16, 0, 1, 1, *range(3, 16), *range(17, 47))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(traffic.caught_up(), 0.01)
    receive(traffic.receiver, 47)
    await asyncio.wait_for(traffic.caught_up(), 30)
    assert traffic.errors() == {"lost": 1, "duplicated": 1, "reordered": 1}


def test_a_message_in_flight_at_the_fault_counts():
    traffic = SteadyTraffic("127.0.0.1", 1)
    traffic.due_at, traffic.receiver.arrived = [1.0, 2.0], {0: 2 * 10**9, 1: 7 * 10**9}
    assert [sample.latency for sample in traffic.samples(since=3.0)] == [5.0]
