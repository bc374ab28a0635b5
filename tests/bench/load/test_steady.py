"""The failover bench's bookkeeping."""

import asyncio

import pytest

from bench.load import packets
from bench.load.client import Client
from bench.load.steady import PAYLOAD, TOPICS, Receiver, SteadyTraffic, topic_of


def frame(number: int) -> bytes:
    payload = number.to_bytes(8, "big") + bytes(PAYLOAD - 8)
    return packets.publish(topic_of(number % TOPICS), payload, number + 1)


class Recorder(Client):
    """A fake client that records writes."""

    def __init__(self) -> None:
        super().__init__()
        self.written = b""

    def write(self, data: bytes) -> None:
        self.written += data


@pytest.mark.parametrize("size", [1, 7, 1_000])
def test_frames_are_parsed_at_any_chunk_size(size: int) -> None:
    receiver, client = Receiver(), Recorder()
    receiver.client = client
    data = b"".join(map(frame, range(10)))
    for start in range(0, len(data), size):
        receiver.take(memoryview(data[start : start + size]))
    assert sorted(receiver.arrived) == list(range(10))
    assert client.written == b"".join(bytes((0x40, 2, 0, number + 1)) for number in range(10))
    assert (receiver.repeated, receiver.disordered) == (0, 0)


def test_duplicates_and_reordering_are_counted_by_topic() -> None:
    receiver = Receiver()
    for number in (0, 17, 16, 1, 17):  # 16 follows 0 on its topic; 1 comes after 17, and 17 comes twice
        receiver.take(memoryview(frame(number)))
    assert (receiver.repeated, receiver.disordered) == (1, 1)


async def test_traffic_waits_for_every_topic_and_counts_errors():
    traffic = SteadyTraffic("127.0.0.1", 1)
    traffic.due_at = [0.0] * 48
    traffic.receiver.take(memoryview(b"".join(map(frame, (16, 0, 1, 1, *range(3, 16), *range(17, 47))))))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(traffic.caught_up(), 0.01)
    traffic.receiver.take(memoryview(frame(47)))
    await asyncio.wait_for(traffic.caught_up(), 30)
    assert traffic.errors() == {"lost": 1, "duplicated": 1, "reordered": 1}


def test_a_message_in_flight_at_the_fault_counts():
    traffic = SteadyTraffic("127.0.0.1", 1)
    traffic.due_at, traffic.receiver.arrived = [1.0, 2.0], {0: 2 * 10**9, 1: 7 * 10**9}
    assert [sample.latency for sample in traffic.samples(since=3.0)] == [5.0]
