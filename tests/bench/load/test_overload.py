"""The bookkeeping of the `overload` bench's generator."""

from unittest.mock import Mock

from bench.load.overload import OverloadLoad, Pair, normal_after
from bench.statistics import Sample

LOAD = OverloadLoad("", 0, 0, rate=1, seconds=1, window=3)


def new_pair():
    clients = [Mock(is_open=True) for _ in range(2)]
    return Pair(*clients, "t", LOAD), *clients


def test_a_full_window_withholds_messages():
    pair, publisher, _ = new_pair()
    pair.offer(5)
    publisher.on_completed()
    pair.offer(2)
    assert (pair.sent, pair.withheld) == (4, 3)


def test_a_duplicate_does_not_hide_a_loss():
    pair, publisher, subscriber = new_pair()
    for _ in range(3):
        pair.offer(1)
    first, _, third = (call.args[0][-LOAD.payload :] for call in publisher.write.call_args_list)
    for payload in (first, third, third):
        subscriber.on_message(payload)
    assert (pair.delivered, pair.repeated) == (2, 1)


def test_latency_is_normal_from_the_first_of_five_normal_seconds():
    latencies = [0.01, 0.01, 3, 0.01, 0.01, 0.01, 0.01, 0.01]
    samples = [Sample(100.5 + second, latency) for second, latency in enumerate(latencies)]
    assert normal_after(samples, since=100, limit=0.02) == 3
    assert normal_after(samples[:-1], since=100, limit=0.02) is None
