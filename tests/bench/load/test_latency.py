"""The receiver parses and acknowledges frames, and counts duplicates and reordering."""

import pytest

from bench.load import packets
from bench.load.client import Client
from bench.load.latency import LatencyLoad, Receiver, topic_of

LOAD = LatencyLoad("127.0.0.1", 1, 1, 1.0, topics=4, payload=16)


def frame(number: int) -> bytes:
    payload = number.to_bytes(8, "big") + bytes(8)
    return packets.publish(topic_of(number % 4), payload, number + 1)


class Recorder(Client):
    """A fake client that records writes."""

    def __init__(self) -> None:
        super().__init__()
        self.written = b""

    def write(self, data: bytes) -> None:
        self.written += data


@pytest.mark.parametrize("size", [1, 7, 1_000])
def test_frames_are_parsed_at_any_chunk_size(size: int) -> None:
    receiver, client = Receiver(LOAD), Recorder()
    receiver.client = client
    data = b"".join(map(frame, range(10)))
    for start in range(0, len(data), size):
        receiver.take(memoryview(data[start : start + size]))
    assert sorted(receiver.arrived) == list(range(10))
    assert client.written == b"".join(bytes((0x40, 2, 0, number + 1)) for number in range(10))
    assert (receiver.repeated, receiver.disordered) == (0, 0)


def test_duplicates_and_reordering_are_counted_by_topic() -> None:
    receiver = Receiver(LOAD)
    for number in (0, 5, 4, 1, 5):  # 4 follows 0 on its topic; 1 comes after 5, and 5 comes twice
        receiver.take(memoryview(frame(number)))
    assert (receiver.repeated, receiver.disordered) == (1, 1)
